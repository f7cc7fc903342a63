package cmdutil

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/safetext"
)

// jobColumns are the keys that the CSV of jobs keeps, which are about those of the wide table. A job has well over a
// hundred keys, and many of them repeat others or are empty in a list.
const jobColumns = `id name user kind state reason exit_code running_executors submitted_at started_at ended_at
	elapsed_ms wait.text scheduled_time queue core_ms memory_mib_ms allocated.cores allocated.memory_mib used.cores
	used.memory_mib app_name crashing`

// csvColumn is a field of a listing's row, which may be inside nested structs.
type csvColumn struct {
	name  string // the JSON keys that lead to the field, joined by dots
	index []int  // for reflect.Value.FieldByIndex
}

// PrintCSV writes the rows of a listing, which are the first list of objects in view. The columns are the keys of
// -o json, such as allocated.cores. A list or a map is one cell of JSON. Fractions have at most 6 decimals.
// Jobs have only jobColumns.
func PrintCSV(w io.Writer, view any) error {
	rows, ok := firstList(reflect.Indirect(reflect.ValueOf(view)))
	if !ok {
		return fmt.Errorf("internal error: %T has no rows for CSV", view)
	}
	columns := csvColumns(rows.Type().Elem(), "", nil)
	if rows.Type().Elem() == reflect.TypeFor[api.JobView]() {
		keys := strings.Fields(jobColumns)
		columns = slices.DeleteFunc(columns, func(c csvColumn) bool { return !slices.Contains(keys, c.name) })
	}
	var head []string
	for _, c := range columns {
		head = append(head, c.name)
	}
	lines := [][]string{head}
	for _, row := range rows.Seq2() {
		var cells []string
		for _, c := range columns {
			field, _ := row.FieldByIndexErr(c.index) // the zero Value if a nested struct is absent
			cells = append(cells, csvCell(field))
		}
		lines = append(lines, cells)
	}
	if err := csv.NewWriter(w).WriteAll(lines); err != nil {
		return fmt.Errorf("write CSV: %w", err)
	}
	return nil
}

func firstList(view reflect.Value) (reflect.Value, bool) {
	if view.Kind() != reflect.Struct {
		return reflect.Value{}, false
	}
	for _, f := range reflect.VisibleFields(view.Type()) {
		if f.Type.Kind() == reflect.Slice && f.Type.Elem().Kind() == reflect.Struct {
			return view.FieldByIndex(f.Index), true
		}
	}
	return reflect.Value{}, false
}

func csvColumns(row reflect.Type, prefix string, index []int) []csvColumn {
	var columns []csvColumn
	for _, f := range reflect.VisibleFields(row) {
		key, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if key == "" || key == "-" { // VisibleFields also has the fields of an embedded struct
			continue
		}
		c := csvColumn{name: prefix + key, index: slices.Concat(index, f.Index)}
		inner := f.Type
		if inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}
		if inner.Kind() == reflect.Struct && inner != reflect.TypeFor[time.Time]() {
			columns = append(columns, csvColumns(inner, c.name+".", c.index)...)
		} else {
			columns = append(columns, c)
		}
	}
	return columns
}

func csvCell(field reflect.Value) string {
	field = reflect.Indirect(field)
	if !field.IsValid() {
		return ""
	}
	if at, ok := reflect.TypeAssert[time.Time](field); ok {
		return at.Format(time.RFC3339)
	}
	if field.Kind() == reflect.String {
		return safetext.Cell(field.String())
	}
	if field.CanFloat() {
		return strconv.FormatFloat(math.Round(field.Float()*1e6)/1e6, 'f', -1, 64)
	}
	collection := field.Kind() == reflect.Slice || field.Kind() == reflect.Map
	if collection && field.Len() == 0 {
		return ""
	}
	data, _ := json.Marshal(field.Interface()) // -o json encodes the same value
	return string(safetext.JSON(data))
}
