// Package hang limits the wait for calls that may never return, such as those to a hung volume, without taking a
// busy host for a broken one.
//
// Use [WithTimeout] or [NewDetector] where a timeout declares something broken. Use [NewGuard] where the caller can
// do without the result, and must not be held up.
package hang
