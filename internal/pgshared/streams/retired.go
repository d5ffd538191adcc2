package streams

// A retired group keeps its row in the table of offsets, so that it goes on from there if it comes back. What retires it
// is a row of oncebox_reading, under a name that no table has, with the group's position in taken. That row says nothing
// once the position has moved, so a subscriber that knows nothing of it ends the retirement too.

// RetiredFrom is SQL for the beginning of that row's name. The unquoted name of the table of offsets follows.
const RetiredFrom = `'retired from ' || `
