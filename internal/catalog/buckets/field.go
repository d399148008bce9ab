package buckets

// field reaches one property's value in Properties and in Patch, whatever the type of the value is.
type field interface {
	// pointer returns the address of the value.
	pointer(*Properties) any
	// isSet reports whether the value differs from the default.
	isSet(*Properties) bool
	// assign copies the value.
	assign(to, from *Properties)
	// isNamed reports whether the patch names the property.
	isNamed(Patch) bool
	// apply stores the patch's value, if the patch has one. The error is an *InvalidError with the given name.
	apply(name string, c Patch, p *Properties) error
	// isValid reports whether a patch can produce the value.
	isValid(name string, p *Properties) bool
}

// typedField is a field of type T, which a patch gives as a C.
type typedField[T comparable, C any] struct {
	locate func(*Properties, Patch) (*T, *C)
	parse  func(name string, given C) (T, error)
}

// bind returns the field that locate finds. parse checks a patch's value, and returns the value to store.
func bind[T comparable, C any](locate func(*Properties, Patch) (*T, *C), parse func(name string, given C) (T, error)) field {
	return typedField[T, C]{locate, parse}
}

func (f typedField[T, C]) value(p *Properties) *T {
	value, _ := f.locate(p, Patch{})
	return value
}

func (f typedField[T, C]) pointer(p *Properties) any { return f.value(p) }

func (f typedField[T, C]) isSet(p *Properties) bool {
	var unset T
	return *f.value(p) != unset
}

func (f typedField[T, C]) assign(to, from *Properties) { *f.value(to) = *f.value(from) }

func (f typedField[T, C]) isNamed(c Patch) bool {
	_, given := f.locate(&Properties{}, c)
	return given != nil
}

func (f typedField[T, C]) apply(name string, c Patch, p *Properties) (err error) {
	if value, given := f.locate(p, c); given != nil {
		*value, err = f.parse(name, *given)
	}
	return err
}

func (f typedField[T, C]) isValid(name string, p *Properties) bool {
	value := *f.value(p)
	given, sameType := any(value).(C)
	if !sameType {
		return true // conflict stores a word as a bool, and both values are valid
	}
	parsed, err := f.parse(name, given)
	return err == nil && parsed == value
}
