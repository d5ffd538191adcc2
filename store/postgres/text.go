package postgres

// refusesCharacters reports whether a session may be refused text that is valid UTF-8. Where nothing is converted, and
// a character is a byte, all bytes pass as they are.
const refusesCharacters = `
SELECT server NOT IN ('UTF8', 'SQL_ASCII')
   AND (server <> current_setting('client_encoding') OR pg_encoding_max_length(pg_char_to_encoding(server)) > 1)
FROM current_setting('server_encoding') AS server`
