package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"

	"github.com/hearthd/hearth/model"
)

// file applies an HCL file. Sections are unlabeled blocks, and keys are attributes with constant
// values.
func (l *loader) file(src []byte, path string) {
	if line, deep := tooDeep(src); deep {
		l.bad(fmt.Sprintf("%s:%d", path, line), "", "",
			fmt.Sprintf("must not nest brackets or operators deeper than %d", maxDepth))
		return
	}
	f, diags := hclsyntax.ParseConfig(src, path, hcl.Pos{Line: 1, Column: 1})
	for _, d := range diags {
		l.bad(at(path, d.Subject), "", "", diagnosis(d))
	}
	if diags.HasErrors() {
		return // a partial parse would produce misleading errors
	}
	body, ok := f.Body.(*hclsyntax.Body)
	if !ok {
		return // the parser returns no other type
	}
	l.attributes(path, "", body)
	seen := make(map[string]bool)
	for _, block := range body.Blocks {
		source := at(path, block.TypeRange.Ptr())
		switch {
		case !l.hasSection(l.keys, block.Type):
			l.bad(source, block.Type, "", "no such section"+l.sectionHint(block.Type))
			continue
		case seen[block.Type]:
			l.bad(source, block.Type, "", "duplicate section")
		case len(block.Labels) > 0:
			l.bad(source, block.Type, block.Labels[0], "sections must not have labels")
		}
		seen[block.Type] = true
		l.section(path, block.Type, block.Body)
	}
}

// section applies the keys and blocks of one section.
func (l *loader) section(path, name string, body *hclsyntax.Body) {
	l.attributes(path, name, body)
	for _, inner := range body.Blocks {
		rule := "sections must not be nested" + l.keyHint(name, inner.Type)
		l.bad(at(path, inner.TypeRange.Ptr()), name+"."+inner.Type, "", rule)
	}
}

// tooDeep reports whether, and on which line, nesting exceeds maxDepth. The HCL parser uses about
// 13 KiB of stack per level and a stack overflow is fatal, so this check uses the non-recursive
// lexer.
func tooDeep(src []byte) (line int, deep bool) {
	// The parser reports lexer errors later.
	tokens, _ := hclsyntax.LexConfig(src, "", hcl.Pos{Line: 1, Column: 1})
	depth, operators := 0, 0
	for _, token := range tokens {
		switch token.Type { //nolint:exhaustive // only what nests matters
		case hclsyntax.TokenMinus, hclsyntax.TokenBang, hclsyntax.TokenQuestion, hclsyntax.TokenPlus,
			hclsyntax.TokenStar, hclsyntax.TokenSlash: // these nest without brackets
			operators++
		case hclsyntax.TokenEqual, hclsyntax.TokenComma:
			operators = 0
		case hclsyntax.TokenOBrace, hclsyntax.TokenOBrack, hclsyntax.TokenOParen,
			hclsyntax.TokenTemplateInterp, hclsyntax.TokenTemplateControl:
			depth++
		case hclsyntax.TokenCBrace, hclsyntax.TokenCBrack, hclsyntax.TokenCParen, hclsyntax.TokenTemplateSeqEnd:
			depth--
		}
		if depth+operators > maxDepth {
			return token.Range.Start.Line, true
		}
	}
	return 0, false
}

// attributes applies the keys of one section in file order.
func (l *loader) attributes(path, section string, body *hclsyntax.Body) {
	attrs := make([]*hclsyntax.Attribute, 0, len(body.Attributes))
	for _, attr := range body.Attributes {
		attrs = append(attrs, attr)
	}
	slices.SortFunc(attrs, func(a, b *hclsyntax.Attribute) int {
		return a.SrcRange.Start.Byte - b.SrcRange.Start.Byte
	})
	for _, attr := range attrs {
		source := at(path, attr.NameRange.Ptr())
		i := slices.IndexFunc(l.keys, func(k key) bool { return k.section == section && k.name == attr.Name })
		if i < 0 {
			field := key{section: section, name: attr.Name}.field()
			l.bad(source, field, "", "no such key"+l.keyHint(section, attr.Name))
			continue
		}
		k := l.keys[i]
		if !isConstant(attr.Expr) {
			l.bad(source, k.field(), "", "must be text in quotes, a number below 2^64, true, false, "+
				"or a list or object of those; loops, conditions and functions are not allowed")
			continue
		}
		val, diags := attr.Expr.Value(nil)
		if diags.HasErrors() {
			l.bad(source, k.field(), "", diagnosis(diags[0]))
			continue
		}
		parts, rule := texts(val, k.value)
		if rule != "" {
			l.bad(source, k.field(), "", rule)
			continue
		}
		l.set(k, source, parts)
	}
}

// isConstant reports whether the value of e is about as large as its text. A few nested loops, or the digits of
// 1e999999999, would take any amount of time and memory.
func isConstant(e hclsyntax.Expression) bool {
	all := func(list ...hclsyntax.Expression) bool {
		return !slices.ContainsFunc(list, func(e hclsyntax.Expression) bool { return !isConstant(e) })
	}
	switch e := e.(type) {
	case *hclsyntax.LiteralValueExpr:
		return e.Val.Type() != cty.Number || isNumber(e)
	case *hclsyntax.ScopeTraversalExpr: // a name in an object, or a variable, which HCL reports well
		return true
	case *hclsyntax.TemplateExpr:
		return all(e.Parts...)
	case *hclsyntax.TemplateWrapExpr:
		return isConstant(e.Wrapped)
	case *hclsyntax.TupleConsExpr:
		return all(e.Exprs...)
	case *hclsyntax.ObjectConsExpr:
		return !slices.ContainsFunc(e.Items, func(item hclsyntax.ObjectConsItem) bool {
			return !all(item.KeyExpr, item.ValueExpr)
		})
	case *hclsyntax.ObjectConsKeyExpr:
		return isConstant(e.Wrapped)
	case *hclsyntax.ParenthesesExpr:
		return isConstant(e.Expression)
	}
	return isNumber(e)
}

// isNumber reports whether e is a number of ordinary size, or arithmetic on such numbers, as in 64 * 1024.
func isNumber(e hclsyntax.Expression) bool {
	switch e := e.(type) {
	case *hclsyntax.LiteralValueExpr:
		if e.Val.Type() != cty.Number {
			return false
		}
		exponent := e.Val.AsBigFloat().MantExp(nil)
		return exponent >= -64 && exponent <= 64
	case *hclsyntax.UnaryOpExpr:
		return isNumber(e.Val)
	case *hclsyntax.BinaryOpExpr:
		return isNumber(e.LHS) && isNumber(e.RHS)
	case *hclsyntax.ParenthesesExpr:
		return isNumber(e.Expression)
	}
	return false
}

// texts converts an HCL value to the input of value.set, or returns the rule it violates.
func texts(val cty.Value, v value) (parts []string, rule string) {
	if val.IsNull() || !val.IsWhollyKnown() {
		return nil, "must have a value"
	}
	t := val.Type()
	switch {
	case v.shape == scalar:
		s, ok := primitive(val)
		if !ok {
			return nil, fmt.Sprintf("must be a single %s, not %s", v.kind, t.FriendlyName())
		}
		return []string{s}, ""
	case t.IsTupleType() || t.IsListType() || t.IsSetType():
		for _, elem := range val.AsValueSlice() {
			s, ok := primitive(elem)
			if !ok {
				return nil, "must be a list of strings"
			}
			parts = append(parts, s)
		}
		return parts, ""
	case v.shape == mapping:
		if t.IsObjectType() || t.IsMapType() {
			return pairs(val, v)
		}
		return nil, fmt.Sprintf("must be an object, as in { name = \"value\" }, not %s", t.FriendlyName())
	default:
		return nil, fmt.Sprintf("must be a list of strings, not %s", t.FriendlyName())
	}
}

// pairs converts an object to "name=value" texts, sorted by name; a list becomes
// "name=a,b".
func pairs(val cty.Value, v value) (parts []string, rule string) {
	for name, elem := range val.AsValueMap() {
		if strings.Contains(name, "=") && !v.splitsAtLast {
			return nil, fmt.Sprintf("the name %q must not contain =", clip(name))
		}
		s, ok := primitive(elem)
		if !ok {
			elems, rule := texts(elem, value{shape: list})
			if rule != "" {
				return nil, fmt.Sprintf("%q must be a string or a list of strings", clip(name))
			}
			if slices.ContainsFunc(elems, func(e string) bool { return strings.Contains(e, ",") }) {
				return nil, fmt.Sprintf("the elements of %q must not contain a comma", clip(name))
			}
			s = strings.Join(elems, ",")
		}
		parts = append(parts, name+"="+s)
	}
	slices.Sort(parts)
	return parts, ""
}

// primitive returns a string, number or boolean as text.
func primitive(val cty.Value) (string, bool) {
	if val.IsNull() || !val.Type().IsPrimitiveType() {
		return "", false
	}
	s, err := convert.Convert(val, cty.String)
	if err != nil {
		return "", false
	}
	return s.AsString(), true
}

// at formats a position as "file:line".
func at(path string, r *hcl.Range) string {
	if r == nil {
		return path
	}
	return fmt.Sprintf("%s:%d", path, r.Start.Line)
}

// diagnosis formats an HCL diagnostic on one line.
func diagnosis(d *hcl.Diagnostic) string {
	text := d.Summary
	if d.Detail != "" {
		text += ": " + d.Detail
	}
	return strings.ToLower(text[:1]) + strings.Join(strings.Fields(text[1:]), " ")
}

func (l *loader) hasSection(keys []key, section string) bool {
	return section != "" && slices.ContainsFunc(keys, func(k key) bool { return k.section == section })
}

// sectionHint returns an error suffix for an unknown section, which may belong to another kind of
// process or be misspelled.
func (l *loader) sectionHint(section string) string {
	if l.hasSection(l.others, section) {
		return " for this kind of process"
	}
	names := make([]string, 0, len(l.keys))
	for _, k := range l.keys {
		if k.section != "" && !slices.Contains(names, k.section) {
			names = append(names, k.section)
		}
	}
	return didYouMean(section, names)
}

// keyHint is sectionHint for keys. It also detects a key in the wrong section, a flag's name and a live setting.
func (l *loader) keyHint(section, name string) string {
	var siblings, fields []string
	for _, k := range l.keys {
		if k.name == name || strings.ReplaceAll(k.flag, "-", "_") == name {
			return fmt.Sprintf("; did you mean %s?", k.field())
		}
		if k.section == section {
			siblings = append(siblings, k.name)
		}
		fields = append(fields, k.field())
	}
	if slices.ContainsFunc(l.others, func(k key) bool { return k.section == section && k.name == name }) {
		return " for this kind of process"
	}
	if slices.Contains(model.SettingNames(), name) {
		return settingHint(name)
	}
	return cmp.Or(didYouMean(name, siblings), didYouMean(name, fields))
}

// settingHint returns the error suffix for a live setting that was written as a key.
func settingHint(name string) string {
	return fmt.Sprintf("; change it in the running cluster with hearth settings set %s=VALUE", name)
}
