//! Reads the secrets that a person pastes: codes, tokens and invitations.

use std::io::{self, BufRead, IsTerminal as _, Read, Write as _};

use rustix::termios::{
    LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcsetattr,
};

const CONTROL_D: u8 = 0x04;
/// What Linux makes of a Control-D that was typed before the prompt.
const EARLY_CONTROL_D: u8 = 0x00;
const BACKSPACE: u8 = 0x08;
const ERASE_LINE: u8 = 0x15;
const ERASE_WORD: u8 = 0x17;
const DELETE: u8 = 0x7f;

/// Reads a line of standard input, which a terminal does not show. `None` at the end of the input.
pub(crate) fn ask_secret(prompt: &str) -> io::Result<Option<String>> {
    let line = hidden(prompt, || edited(io::stdin().lock(), b'\n'))?;
    Ok((!line.is_empty()).then(|| String::from_utf8_lossy(&line).trim().to_owned()))
}

/// Standard input, which has an invitation. On a terminal, a person is asked to paste it.
pub fn invitation_input() -> io::Result<Box<dyn Read>> {
    if !io::stdin().is_terminal() {
        return Ok(Box::new(io::stdin()));
    }
    let prompt = "Paste the invitation, which is not shown, and press Control-D:";
    Ok(Box::new(io::Cursor::new(hidden(prompt, || edited(io::stdin().lock(), CONTROL_D))?)))
}

/// Shows the prompt, and prepares the terminal for a secret while `read` runs.
fn hidden(prompt: &str, read: impl FnOnce() -> io::Result<Vec<u8>>) -> io::Result<Vec<u8>> {
    let input = io::stdin();
    let usual = tcgetattr(&input).ok();
    if let Some(usual) = &usual {
        tcsetattr(&input, OptionalActions::Now, &for_secret(usual.clone()))?;
    }
    let text = write!(io::stderr(), "{prompt} ").and_then(|()| read());
    if let Some(usual) = &usual {
        tcsetattr(&input, OptionalActions::Now, usual)?;
    }
    writeln!(io::stderr())?;
    text
}

/// Turns off the echo, and also the terminal's own editing of lines. That holds 1,024 bytes on macOS and 4,096 on Linux,
/// which is less than the codes and tokens of some providers, and than the certificates in an invitation.
fn for_secret(mut modes: Termios) -> Termios {
    modes.local_modes.remove(LocalModes::ECHO | LocalModes::ICANON);
    modes.special_codes[SpecialCodeIndex::VMIN] = 1;
    modes.special_codes[SpecialCodeIndex::VTIME] = 0;
    modes
}

/// Reads up to the byte `last`, and applies the keys for editing. Nobody sees the text, so erasing a word or a line begins anew.
fn edited(input: impl BufRead, last: u8) -> io::Result<Vec<u8>> {
    let mut text = Vec::new();
    for byte in input.bytes() {
        match byte? {
            CONTROL_D | EARLY_CONTROL_D => break,
            BACKSPACE | DELETE => _ = text.pop(),
            ERASE_LINE | ERASE_WORD => text.clear(),
            byte => text.push(byte),
        }
        if text.last() == Some(&last) {
            break;
        }
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_keys_for_editing_a_line_work() {
        for (typed, last, text) in [
            (" code\r\nnext\n", b'\n', " code\r\n"),
            ("code", b'\n', "code"),
            ("\n", b'\n', "\n"),
            ("\x7fcoxy\x7f\x08de\n", b'\n', "code\n"),
            ("wrong\x15other\x17code\n", b'\n', "code\n"),
            ("\x04code\n", b'\n', ""),
            ("one\ntwo\n\x04yes\n", CONTROL_D, "one\ntwo\n"),
            ("one\n\0yes\n", CONTROL_D, "one\n"),
        ] {
            assert_eq!(edited(typed.as_bytes(), last).unwrap(), text.as_bytes(), "{typed:?}");
        }
    }
}
