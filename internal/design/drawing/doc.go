// Package drawing renders a graph of places (nodes) and ways (edges) as Mermaid for Markdown, and as SVG for HTML.
//
// A picture has two columns, and fits a phone. The left column reads downwards. Each place in it has one row for each
// way to the right:
//
//	┌─────────┐ no  ┌──────────┐
//	│ known?  ├────►│ refused  │
//	└────┬────┘     └──────────┘
//	 yes ▼
//	┌─────────┐     ┌──────────┐
//	│ do it   ├────►│ done     │
//	│         │     └──────────┘
//	│         │     ┌──────────┐
//	│         ├────►│ failed   │
//	└─────────┘     └──────────┘
//
// Ways that skip a place share one lane beside their column. Ways that meet in the lane must lead to the same place.
package drawing
