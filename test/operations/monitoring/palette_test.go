//go:build picture

package monitoring_test

import (
	"cmp"
	"image"
	"image/color"
	"image/png"
	"io"
	"maps"
	"slices"
)

// shrink writes a picture with its 256 most frequent colours, which takes half of the bytes.
func shrink(to io.Writer, picture image.Image) error {
	const bits = 0xf8 // of each part of a colour: others are too close to tell them apart
	rough := func(x, y int) color.RGBA {
		r, g, b, _ := picture.At(x, y).RGBA()
		return color.RGBA{uint8(r>>8) & bits, uint8(g>>8) & bits, uint8(b>>8) & bits, 0xff}
	}
	bounds := picture.Bounds()
	counts, first := make(map[color.RGBA]int), make(map[color.RGBA]color.Color)
	for y := range bounds.Dy() {
		for x := range bounds.Dx() {
			one := rough(x, y)
			if counts[one]++; counts[one] == 1 {
				first[one] = picture.At(x, y)
			}
		}
	}
	frequent := slices.SortedFunc(maps.Keys(counts), func(a, b color.RGBA) int { return cmp.Compare(counts[b], counts[a]) })
	var palette color.Palette
	for _, one := range frequent[:min(256, len(frequent))] {
		palette = append(palette, first[one])
	}
	small, nearest := image.NewPaletted(bounds, palette), make(map[color.RGBA]uint8)
	for y := range bounds.Dy() {
		for x := range bounds.Dx() {
			one := rough(x, y)
			index, known := nearest[one]
			if !known {
				index = uint8(palette.Index(picture.At(x, y)))
				nearest[one] = index
			}
			small.SetColorIndex(x, y, index)
		}
	}
	return (&png.Encoder{CompressionLevel: png.BestCompression}).Encode(to, small)
}
