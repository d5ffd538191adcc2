package compare

// pieces has a value for each row, by its position. Growing copies nothing, and a piece of zero values takes no memory.
type pieces[T comparable] []*[rowsInPiece]T

const rowsInPiece = 1 << 12

func (p *pieces[T]) add(number int, value T) {
	if value == *new(T) {
		return
	}
	for number/rowsInPiece >= len(*p) {
		*p = append(*p, nil)
	}
	piece := &(*p)[number/rowsInPiece]
	if *piece == nil {
		*piece = new([rowsInPiece]T)
	}
	(*piece)[number%rowsInPiece] = value
}

func (p pieces[T]) of(number int) (value T) {
	if at := number / rowsInPiece; at < len(p) && p[at] != nil {
		return p[at][number%rowsInPiece]
	}
	return value
}
