// Package devweb serves the web UI of `hearth dev` on loopback, without a login form or a certificate. It forwards
// the owner's requests to a master, over TLS and with her token. The browser gets no cookie, because it would send one
// to other users' ports too. Instead, a request must pass two checks:
//
//   - Its socket belongs to the owner's account. The link alone is not enough, because other users can see it in the
//     command line of a browser.
//   - Its host is a random name below .localhost, which is new at each start. That stops DNS rebinding, and scripts or
//     service workers that another user has served from this port while it was free.
package devweb
