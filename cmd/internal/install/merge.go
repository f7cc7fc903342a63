package install

import (
	"maps"
	"regexp"
	"slices"
	"strings"
)

// hclToken matches a string, a comment, a word, a newline or a punctuation mark.
var hclToken = regexp.MustCompile(`"(?:\\.|[^"\\\n])*"|(?:#|//).*|(?s:/\*.*?\*/)|\w+|\S|\n`)

// span is a range of bytes in a configuration file.
type span struct{ start, end int }

// setting is one "name = value". The zero value means that the file lacks the setting.
type setting struct {
	span
	value string // without comments and spaces, so that reformatting is not an edit
}

// outline locates the parts of a configuration file. It does not validate them: package config loads the result of
// a merge before the installer writes it.
type outline struct {
	text     string
	settings map[string]setting // by key, such as "gossip.join"
	sections map[string]span    // between the braces
}

func newOutline(text string) outline {
	o := outline{text, map[string]setting{}, map[string]span{}}
	var section, key string
	var word span // the last token outside a value
	depth := 0    // of the brackets in the value of key
	for _, at := range hclToken.FindAllStringIndex(text, -1) {
		token := text[at[0]:at[1]]
		if depth == 0 && strings.Contains("\n}", token) {
			key = ""
		}
		switch {
		case token == "\n", token[0] == '#', token[0] == '/':
		case key != "":
			if strings.Contains("([{", token) {
				depth++
			} else if strings.Contains(")]}", token) {
				depth--
			}
			value := o.settings[key].value
			if token == "]" {
				value = strings.TrimSuffix(value, ",")
			}
			o.settings[key] = setting{span{word.start, at[1]}, value + token}
		case token == "=":
			key = strings.TrimPrefix(section+"."+o.at(word), ".")
		case token == "{":
			section = o.at(word)
			o.sections[section] = span{at[1], len(text)}
		case token == "}":
			o.sections[section] = span{o.sections[section].start, at[0]}
			section = ""
		default:
			word = span{at[0], at[1]}
		}
	}
	return o
}

func (o outline) at(s span) string { return o.text[s.start:s.end] }

// with returns the text with key set by line, such as "cores = 8". An empty line removes the setting.
func (o outline) with(key, line string) string {
	if s, ok := o.settings[key]; ok {
		return o.text[:s.start] + line + o.text[s.end:]
	}
	section, _, inSection := strings.Cut(key, ".")
	if !inSection {
		return o.text + "\n" + line + "\n"
	}
	s, ok := o.sections[section]
	if !ok {
		return o.text + "\n" + section + " {\n  " + line + "\n}\n"
	}
	body := o.at(s)
	if !strings.Contains(body, "\n") { // a section on one line can have only one setting
		body = "\n" + body
	}
	return o.text[:s.start] + body + "\n  " + line + "\n" + o.text[s.end:]
}

// override is a generated setting that the operator has changed or deleted.
type override struct {
	key       string
	generated string // the installer's value; empty if it no longer sets one
	conflict  bool   // the installer's value has changed since the previous run
}

// merge is a three-way merge by setting. It applies the differences between two generated files, previous and next,
// to the operator's file. If both sides have changed a setting, the operator's value wins.
func merge(previous, next, current string) (merged string, overrides []override) {
	before, after, result := newOutline(previous), newOutline(next), newOutline(current)
	keys := maps.Clone(before.settings)
	maps.Copy(keys, after.settings)
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		old, wanted := before.settings[key], after.settings[key]
		switch result.settings[key].value {
		case wanted.value:
		case old.value:
			result = newOutline(result.with(key, after.at(wanted.span)))
		default:
			overrides = append(overrides, override{key, wanted.value, old.value != wanted.value})
		}
	}
	return result.text, overrides
}
