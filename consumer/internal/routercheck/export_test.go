package routercheck

// NoteAgain is for the external tests.
const NoteAgain = noteAgain
