package main

import (
	"bytes"
	"image/color"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/font"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
	"gonum.org/v1/plot/vg/vgsvg"
)

// series has one kind of cost from all steps of a growth.
type series struct {
	name string
	of   func(step) float64
}

// table returns a table with a row for each step.
func (g growth) table() table {
	t := table{name: g.name, head: []string{
		g.of, "writes per " + g.each, "API server's CPU, ms", "controller's CPU, ms", "controller's peak memory, MiB", g.delay + ", median ms",
	}}
	for _, s := range g.steps {
		t.rows = append(t.rows, []string{strconv.Itoa(s.Of), number(s.Writes), number(s.Server), number(s.Controller), number(s.Memory), number(s.Latency)})
	}
	return t
}

// plot writes four plots side by side into an SVG file. All axes are logarithmic.
func (g growth) plot(file string) error {
	panels := []*plot.Plot{}
	for _, p := range []struct {
		title string
		all   []series
	}{
		{"writes per " + g.each, []series{{"", func(s step) float64 { return s.Writes }}}},
		{"CPU, ms per " + g.each, []series{
			{"API server", func(s step) float64 { return s.Server }}, {"controller", func(s step) float64 { return s.Controller }},
		}},
		{"controller's peak memory, MiB", []series{{"", func(s step) float64 { return s.Memory }}}},
		{g.delay + ", ms", []series{{"", func(s step) float64 { return s.Latency }}}},
	} {
		panel, err := g.panel(p.title, p.all)
		if err != nil {
			return err
		}
		panels = append(panels, panel)
	}
	canvas := vgsvg.New(vg.Length(len(panels))*8*vg.Centimeter, 7*vg.Centimeter)
	on := draw.New(canvas)
	on.SetColor(color.White)
	on.Fill(on.Rectangle.Path())
	tiles := draw.Tiles{Rows: 1, Cols: len(panels), PadX: 4 * vg.Millimeter, PadTop: 2 * vg.Millimeter, PadRight: 4 * vg.Millimeter}
	for i, c := range plot.Align([][]*plot.Plot{panels}, tiles, on)[0] {
		panels[i].Draw(c)
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	var svg bytes.Buffer
	if _, err := canvas.WriteTo(&svg); err != nil {
		return err
	}
	// Few browsers have the font with which the text was measured. Arial is as wide.
	text := strings.ReplaceAll(svg.String(), "font-family:Liberation Sans;", "font-family:Liberation Sans,Arial,Helvetica,sans-serif;")
	return os.WriteFile(file, []byte(text), 0o644)
}

// panel returns a plot of some series over the number of something.
func (g growth) panel(title string, all []series) (*plot.Plot, error) {
	plot.DefaultFont = font.Font{Typeface: "Liberation", Variant: "Sans"}
	p := plot.New()
	p.Title.TextStyle.Font.Size, p.Legend.TextStyle.Font.Size = 11, 10
	p.Legend.Top, p.Legend.Left, p.Legend.XOffs = true, true, 2*vg.Millimeter
	p.Title.Text, p.X.Label.Text = title, g.of
	p.X.Scale, p.Y.Scale = plot.LogScale{}, plot.LogScale{}
	p.X.Tick.Marker, p.Y.Tick.Marker = plot.LogTicks{Prec: -1}, plot.LogTicks{Prec: -1}
	p.Add(plotter.NewGrid())
	var values []float64
	for i, s := range all {
		var points plotter.XYs
		for _, step := range g.steps {
			if y := s.of(step); y > 0 { // zero has no place on a logarithmic axis
				points, values = append(points, plotter.XY{X: float64(step.Of), Y: y}), append(values, y)
			}
		}
		if len(points) == 0 {
			continue
		}
		line, dots, err := plotter.NewLinePoints(points)
		if err != nil {
			return nil, err
		}
		line.Color = []color.Color{color.RGBA{B: 180, A: 255}, color.RGBA{R: 200, G: 80, A: 255}}[i]
		dots.Color, dots.Shape = line.Color, draw.CircleGlyph{}
		p.Add(line, dots)
		if s.name != "" {
			p.Legend.Add(s.name, line)
		}
	}
	if len(values) == 0 {
		values = []float64{1}
	}
	// The axis has whole powers of ten, so that a small growth looks small.
	p.Y.Min = math.Pow10(int(math.Floor(math.Log10(slices.Min(values)))))
	p.Y.Max = math.Pow10(int(math.Floor(math.Log10(slices.Max(values)))) + 1)
	p.X.Min, p.X.Max = float64(g.steps[0].Of), float64(g.steps[len(g.steps)-1].Of)
	return p, nil
}
