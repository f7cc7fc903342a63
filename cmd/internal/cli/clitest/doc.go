// Package clitest has the helpers that the tests of several command packages share. Only tests import it.
package clitest
