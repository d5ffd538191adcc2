package document

import (
	"slices"
	"strings"
)

// Relink replaces the target of each link within the document by what to returns for its anchor. It copies the texts
// that it changes, so they may be shared.
func (d *Document) Relink(to func(anchor string) string) {
	d.Points = slices.Clone(d.Points)
	for i, one := range d.Points {
		d.Points[i].Items = relinker(to).paragraphs(one.Items)
	}
	for i, one := range d.Sections {
		d.Sections[i].Blocks = relinker(to).blocks(one.Blocks)
	}
}

type relinker func(anchor string) string

func (to relinker) text(text Text) Text {
	text = slices.Clone(text)
	for i, one := range text {
		if anchor, is := strings.CutPrefix(one.To, "#"); is {
			text[i].To = to(anchor)
		}
	}
	return text
}

func (to relinker) paragraphs(all []Paragraph) (changed []Paragraph) {
	for _, one := range all {
		changed = append(changed, Paragraph{to.text(one.Text), one.From})
	}
	return changed
}

func (to relinker) blocks(all []Block) (changed []Block) {
	for _, block := range all {
		switch one := block.(type) {
		case Paragraph:
			block = Paragraph{to.text(one.Text), one.From}
		case List:
			block = List{to.paragraphs(one.Items)}
		case Figure:
			block = Figure{one.Drawing, to.blocks(one.Beside)}
		case Table:
			table := Table{Columns: one.Columns}
			for _, row := range one.Rows {
				cells := make([]Text, len(row.Cells))
				for i, cell := range row.Cells {
					cells[i] = to.text(cell)
				}
				table.Rows = append(table.Rows, Row{cells, row.From})
			}
			block = table
		}
		changed = append(changed, block)
	}
	return changed
}
