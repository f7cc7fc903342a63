// Adds this browser's form key to each form that it posts (see session.go). The script is not deferred, so that no
// button works before it has run.
"use strict";

document.addEventListener("formdata", (event) => {
  if (event.target.method !== "post") return;
  localStorage.formKey ||= crypto.getRandomValues(new Uint32Array(4)).join("-");
  event.formData.set("form_key", localStorage.formKey);
}, true);
