// Package browser drives a headless Chromium in end-to-end tests. It needs the build tag e2e.
package browser
