// Package ansible tests the playbook in deploy/ansible on hosts with real systemd and sshd. It has only tests.
package ansible
