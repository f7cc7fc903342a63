// Package usertext turns the bytes of a file that a person has saved into text. Every text that Hearth parses goes
// through it, so that a file from Notepad, PowerShell or a spreadsheet gives the same result as a clean one.
//
// A byte order mark selects UTF-8 or UTF-16, and text without a mark must be UTF-8. Nothing is guessed. Lines end in
// "\n" afterwards. Files that Hearth only passes on, such as uploads and binary secrets, must not go through it.
package usertext
