package mapping

// IsTyped reports whether the values have formats, and just those that a typed cache would give them.
func (s Spec) IsTyped(storedColumns []byte) (isTyped bool) {
	all := ownColumns(storedColumns)
	for _, cached := range s.Columns {
		c, _ := sameColumn(all, Column{Name: cached.Name})
		typed := c.Typed(ColumnSpec{})
		if cached.Format != typed.Format || cached.Binary != typed.Binary {
			return false
		}
		isTyped = isTyped || typed != ColumnSpec{}
	}
	return isTyped
}

// Typed returns the specification of a column in the form that a Go model reads. It leaves one alone whose form somebody has chosen.
func (c Column) Typed(spec ColumnSpec) ColumnSpec {
	switch {
	case spec.Format != "", spec.String, spec.Binary != "":
	case c.Base() == "datetime", c.Base() == "date", c.Base() == "timestamp":
		spec.Format = FormatRFC3339
	case c.IsBoolean(), c.Type == "bit(1)":
		spec.Format = FormatBool
	case c.Kind == KindBinary:
		spec.Binary = BinaryBase64
	}
	return spec
}
