package install

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	ctyjson "github.com/zclconf/go-cty/cty/json"

	"github.com/hearthd/hearth/model"
)

// span is a range of bytes in a configuration file.
type span struct{ start, end int }

// setting is one "name = value". The zero value means that the file lacks the setting.
type setting struct {
	span
	value string // as JSON, so that reformatting is not an edit
}

// outline locates the parts of a configuration file. It does not validate them: package config loads the result of
// a merge before the installer writes it.
type outline struct {
	text     string
	invalid  bool               // text has a syntax error, so its parts are unknown
	settings map[string]setting // by key, such as "gossip.join"
	sections map[string]span    // between the braces
}

func newOutline(text string) outline {
	file, problems := hclsyntax.ParseConfig([]byte(text), "", hcl.InitialPos)
	o := outline{text, problems.HasErrors(), map[string]setting{}, map[string]span{}}
	body, ok := file.Body.(*hclsyntax.Body)
	if !ok || o.invalid {
		return o
	}
	o.addSettings("", body)
	for _, block := range body.Blocks {
		o.sections[block.Type] = span{block.OpenBraceRange.End.Byte, block.CloseBraceRange.Start.Byte}
		o.addSettings(block.Type+".", block.Body)
	}
	return o
}

func (o outline) addSettings(prefix string, body *hclsyntax.Body) {
	for name, attribute := range body.Attributes {
		value, _ := attribute.Expr.Value(nil) // an invalid expression is unknown, which has no JSON
		text, err := ctyjson.SimpleJSONValue{Value: value}.MarshalJSON()
		if err != nil {
			text = attribute.Expr.Range().SliceBytes([]byte(o.text))
		}
		at := attribute.SrcRange
		o.settings[prefix+name] = setting{span{at.Start.Byte, at.End.Byte}, string(text)}
	}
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

// overlay returns text with each setting of extra, which is the content of the file at path.
func overlay(text, path string, extra []byte) (string, error) {
	file, problems := hclsyntax.ParseConfig(extra, path, hcl.InitialPos)
	body, ok := file.Body.(*hclsyntax.Body)
	if !ok || problems.HasErrors() {
		return "", fmt.Errorf("%w: %w", model.ErrInvalid, problems)
	}
	seen := map[string]bool{}
	for _, block := range body.Blocks { // an outline would drop these mistakes
		if seen[block.Type] || len(block.Labels) > 0 || len(block.Body.Blocks) > 0 {
			return "", fmt.Errorf("%w: %s: section %s must appear once, without a label or a nested section",
				model.ErrInvalid, path, block.Type)
		}
		seen[block.Type] = true
	}
	o := newOutline(string(extra))
	for _, key := range slices.Sorted(maps.Keys(o.settings)) {
		text = newOutline(text).with(key, o.at(o.settings[key].span))
	}
	return text, nil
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
	if result.invalid {
		return current, nil
	}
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
