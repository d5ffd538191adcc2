package chapters

// Thresholds are when alerts fire, by alert and severity.
var Thresholds = thresholds
