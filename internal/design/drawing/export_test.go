package drawing

// Width is for tests of what runs over.
var Width = width
