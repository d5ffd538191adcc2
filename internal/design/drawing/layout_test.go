package drawing_test

import (
	"encoding/json"
	"encoding/xml"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/design/drawing"
	"github.com/oncebox/oncebox/saga"
)

// Sagas have all that drawings have: long names, ways that pass others, and ways back to the left.
func TestSVG_NothingRunsOver(t *testing.T) {
	t.Parallel()
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		rules := anySaga(random)
		drawn, err := saga.Draw("any", rules)
		require.NoError(t, err, "%s", rules)
		picture := read(t, drawn.SVG())
		require.GreaterOrEqual(t, len(picture.lines), len(picture.boxes)-1)
		require.Empty(t, picture.faults(), "seed %d: %s", seed, rules)
	}
}

func TestSVG_WordsBelowEachOtherHaveRoomBetween(t *testing.T) {
	t.Parallel()
	drawn := drawing.Drawing{
		Places: []drawing.Place{{ID: "a", Text: "status?"}, {ID: "b", Text: "take it over"}, {ID: "c", Text: "busy", Right: true}},
		Ways:   []drawing.Way{{From: "a", To: "b", Label: "lease over"}, {From: "b", To: "c", Label: "lost"}},
	}
	texts := map[string]area{}
	for _, text := range read(t, drawn.SVG()).texts {
		texts[text.text] = text
	}
	require.Greater(t, texts["lost"].top-texts["lease over"].bottom, 10.)
}

func TestSVG_NamesAreBrokenAfterWordsAtArrows(t *testing.T) {
	t.Parallel()
	drawn, err := saga.Draw("any", []byte(`[{"name":"screen-for-fraud","kind":"leased","undo":"leased"},{"name":"capture-payment","kind":"local"}]`))
	require.NoError(t, err)
	var lines []string
	for _, text := range read(t, drawn.SVG()).texts {
		lines = append(lines, text.text)
	}
	require.Subset(t, lines, []string{"screen-for-fraud", "capture-payment", "ROLLED_BACK", "failed,", "refused"})
}

// anySaga has the rules of 1 to 12 steps.
func anySaga(random *rand.Rand) []byte {
	kinds, steps := []string{"local", "leased", "commanded"}, 1+random.IntN(12)
	pivot := random.IntN(2 * steps)
	all := make([]map[string]any, steps)
	for i := range all {
		kind := kinds[random.IntN(3)]
		name := strings.Repeat(string(rune('a'+i)), 1+random.IntN(10))
		for range random.IntN(3) {
			name += string("_-."[random.IntN(3)]) + strings.Repeat("m", random.IntN(15))
		}
		all[i] = map[string]any{"name": name, "kind": kind, "attempts": 3}
		switch {
		case i == pivot && i < steps-1:
			all[i]["pivot"] = true
		case i >= pivot:
		case random.IntN(3) == 0:
			all[i]["harmless"] = true
		default:
			all[i]["undo"] = kind
		}
	}
	rules, _ := json.Marshal(all)
	return rules
}

// area is where something is drawn, from its left upper corner to its right lower one.
type area struct {
	left, top, right, bottom float64
	text                     string
}

func (a area) meets(b area) bool {
	return a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom
}

func (a area) holds(b area) bool {
	return a.left <= b.left && b.right <= a.right && a.top <= b.top && b.bottom <= a.bottom
}

// along reports whether two lines run in one for a while.
func (a area) along(b area) bool {
	return a.left == a.right && b.left == b.right && a.left == b.left && a.top < b.bottom && b.top < a.bottom ||
		a.top == a.bottom && b.top == b.bottom && a.top == b.top && a.left < b.right && b.left < a.right
}

// picture is what is drawn.
type picture struct {
	title               string
	page                area
	boxes, texts, lines []area
}

// faults are what is drawn over something else, or outside the picture.
func (p picture) faults() (found []string) {
	refuse := func(is bool, what string, a, b area) {
		if is {
			found = append(found, fmt.Sprintf("%s: %v and %v", what, a, b))
		}
	}
	for i, box := range p.boxes {
		refuse(!p.page.holds(box), "box outside the page", box, p.page)
		for _, other := range p.boxes[:i] {
			refuse(box.meets(other), "boxes", box, other)
		}
		for _, line := range p.lines {
			refuse(box.meets(line), "box and line", box, line)
		}
	}
	for i, line := range p.lines {
		for _, other := range p.lines[:i] {
			refuse(line.along(other) && line.text != other.text, "ways to different places", line, other)
		}
	}
	for i, text := range p.texts {
		refuse(!p.page.holds(text), "text outside the page", text, p.page)
		for _, box := range p.boxes {
			refuse(text.meets(box) && !box.holds(text), "text and box", text, box)
		}
		for _, other := range p.texts[:i] {
			refuse(text.meets(other), "texts", text, other)
		}
	}
	return found
}

func read(t *testing.T, svg string) (p picture) {
	t.Helper()
	var root struct {
		ViewBox string `xml:"viewBox,attr"`
		Title   string `xml:"title"`
	}
	require.NoError(t, xml.Unmarshal([]byte(svg), &root))
	p.title = root.Title
	_, err := fmt.Sscanf(root.ViewBox, "0 0 %f %f", &p.page.right, &p.page.bottom)
	require.NoError(t, err)
	number := func(text string) float64 {
		value, err := strconv.ParseFloat(text, 64)
		require.NoError(t, err)
		return value
	}
	for _, box := range regexp.MustCompile(`<rect x="(\d+)" y="(\d+)" width="(\d+)" height="(\d+)"`).FindAllStringSubmatch(svg, -1) {
		x, y := number(box[1]), number(box[2])
		p.boxes = append(p.boxes, area{x, y, x + number(box[3]), y + number(box[4]), ""})
	}
	for _, text := range regexp.MustCompile(`<text x="(-?\d+)" y="(\d+)"(?: text-anchor="(\w+)")?[^>]*>([^<]*)</text>`).FindAllStringSubmatch(svg, -1) {
		var said string
		require.NoError(t, xml.Unmarshal([]byte("<a>"+text[4]+"</a>"), &said))
		x, y, wide := number(text[1]), number(text[2]), drawing.Width(said)
		x -= map[string]float64{"": 0, "middle": wide / 2, "end": wide}[text[3]]
		p.texts = append(p.texts, area{x, y - 9, x + wide, y + 1, said})
	}
	for _, way := range regexp.MustCompile(`<title>[^<]* → ([^<:]*)[^<]*</title>(?:\n<text.*)*\n<path d="(M[^"z]+)" fill="none"`).FindAllStringSubmatch(svg, -1) {
		p.lines = append(p.lines, straight(t, way[2], way[1])...)
	}
	return p
}

// straight returns the straight parts of a path to a place.
func straight(t *testing.T, path, to string) (lines []area) {
	t.Helper()
	var x, y float64
	for _, step := range regexp.MustCompile(`([MHVq])([^MHVq]+)`).FindAllStringSubmatch(path, -1) {
		fromX, fromY := x, y
		var err error
		switch step[1] {
		case "M":
			_, err = fmt.Sscanf(step[2], "%f %f", &x, &y)
			fromX, fromY = x, y
		case "H":
			_, err = fmt.Sscanf(step[2], "%f", &x)
		case "V":
			_, err = fmt.Sscanf(step[2], "%f", &y)
		case "q":
			var bentX, bentY, dx, dy float64
			_, err = fmt.Sscanf(step[2], "%f %f %f %f", &bentX, &bentY, &dx, &dy)
			x, y = x+dx, y+dy
			fromX, fromY = x, y // a bend is not straight
		}
		require.NoError(t, err, path)
		if fromX != x || fromY != y {
			lines = append(lines, area{min(fromX, x), min(fromY, y), max(fromX, x), max(fromY, y), to})
		}
	}
	return lines
}
