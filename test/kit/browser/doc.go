// Package browser opens pages in a real Chromium and says what is wrong with them: [Faults].
package browser
