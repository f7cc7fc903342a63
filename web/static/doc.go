// Package static embeds the web UI's style sheets, scripts and icon, and serves them at /static/.
package static
