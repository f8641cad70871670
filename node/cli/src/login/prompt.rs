//! Reads a code or a token that a person pastes.

use std::io::{self, BufRead, Write as _};

use rustix::termios::{
    LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcsetattr,
};

const END_OF_INPUT: u8 = 0x04;
const BACKSPACE: u8 = 0x08;
const ERASE_LINE: u8 = 0x15;
const ERASE_WORD: u8 = 0x17;
const DELETE: u8 = 0x7f;

/// Reads a line of standard input, which a terminal does not show. `None` at the end of the input.
pub(super) fn ask_secret(prompt: &str) -> io::Result<Option<String>> {
    let input = io::stdin();
    let usual = tcgetattr(&input).ok();
    if let Some(usual) = &usual {
        tcsetattr(&input, OptionalActions::Now, &for_secret(usual.clone()))?;
    }
    let line = write!(io::stderr(), "{prompt} ").and_then(|()| edited_line(input.lock()));
    if let Some(usual) = &usual {
        tcsetattr(&input, OptionalActions::Now, usual)?;
    }
    writeln!(io::stderr())?;
    line
}

/// Turns off the echo, and also the terminal's own editing of lines. That holds 1,024 bytes on macOS and 4,096 on Linux,
/// which is less than the codes and tokens of some providers.
fn for_secret(mut modes: Termios) -> Termios {
    modes.local_modes.remove(LocalModes::ECHO | LocalModes::ICANON);
    modes.special_codes[SpecialCodeIndex::VMIN] = 1;
    modes.special_codes[SpecialCodeIndex::VTIME] = 0;
    modes
}

/// Reads a line, and applies the keys that a terminal would have applied. A secret is one word of ASCII.
fn edited_line(input: impl BufRead) -> io::Result<Option<String>> {
    let text = |line: &[u8]| String::from_utf8_lossy(line).trim().to_owned();
    let mut line = Vec::new();
    for byte in input.bytes() {
        match byte? {
            b'\n' => return Ok(Some(text(&line))),
            END_OF_INPUT => break,
            BACKSPACE | DELETE => _ = line.pop(),
            ERASE_LINE | ERASE_WORD => line.clear(),
            byte => line.push(byte),
        }
    }
    Ok((!line.is_empty()).then(|| text(&line)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_keys_for_editing_a_line_work() {
        for (typed, line) in [
            (" code\r\nnext\n", Some("code")),
            ("code", Some("code")),
            ("\n", Some("")),
            ("\x7fcoxy\x7f\x08de\n", Some("code")),
            ("wrong\x15other\x17code\n", Some("code")),
            ("\x04code\n", None),
            ("", None),
        ] {
            assert_eq!(edited_line(typed.as_bytes()).unwrap().as_deref(), line, "{typed:?}");
        }
    }
}
