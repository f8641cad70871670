package kvs

import (
	"cmp"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
)

// secretVariables has the variable for each file of the Secret.
var secretVariables = map[string]string{"url": "KVS_SECRET_URL", "token": "KVS_SECRET_TOKEN", "ca.crt": "KVS_SECRET_CA"}

// secret is the Secret of a KvsUser, as a mounted folder or as variables.
type secret struct {
	folder string
	// Variables keep what the Secret had when the container started. So none is used beside a mounted file: it could bring
	// back an authority that was removed.
	isMounted bool
}

func findSecret() *secret {
	s := &secret{folder: cmp.Or(os.Getenv("KVS_SECRET_DIR"), "/var/run/kvs")}
	for entry := range secretVariables {
		s.isMounted = s.isMounted || exists(filepath.Join(s.folder, entry))
	}
	return s
}

// setting has the last valid value of something that may come from a file.
type setting[T any] struct {
	name  string
	parse func(text string) (T, error)
	value T
	file  string
	// The last valid text of the file, which is never empty. Texts are compared, since the time of a file can stay the same
	// after a change.
	text                      string
	isFailing, isFromVariable bool
}

// open uses the file, or else the entry of the Secret, which may be nil.
func (s *setting[T]) open(file string, from *secret, entry string) (err error) {
	if file != "" {
		// A pipe, such as that of `<(command)` in a shell, can be read only once.
		if info, err := os.Stat(file); err == nil && info.Mode().IsRegular() {
			s.file = file
		}
		_, err = s.read(file)
		return err
	}
	if from == nil {
		return nil
	}
	if text := os.Getenv(secretVariables[entry]); text != "" && !from.isMounted {
		if s.value, err = s.parse(trimmed(text)); err != nil {
			return fmt.Errorf("%s %w", secretVariables[entry], err)
		}
		s.isFromVariable = true
	}
	s.file = filepath.Join(from.folder, entry)
	_, err = s.load()
	return err
}

// reload reports whether the value has changed. While the file is missing or invalid, as during its replacement, the last
// value stays.
func (s *setting[T]) reload(log *slog.Logger) bool {
	hasChanged, err := s.load()
	if err != nil && !s.isFailing {
		log.Warn("kvs: using the last "+s.name, "error", err)
	}
	s.isFailing = err != nil
	return hasChanged
}

func (s *setting[T]) load() (bool, error) {
	// A file of the Secret that has never been there is not missing.
	if s.file == "" || s.text == "" && !exists(s.file) {
		return false, nil
	}
	return s.read(s.file)
}

func (s *setting[T]) read(file string) (bool, error) {
	content, err := os.ReadFile(file)
	if err != nil {
		return false, fmt.Errorf("cannot read the %s: %w", s.name, err)
	}
	text := trimmed(string(content))
	if text != "" && text == s.text {
		return false, nil
	}
	value, err := s.parse(text)
	if err != nil {
		return false, fmt.Errorf("the file %s %w", file, err)
	}
	s.value, s.text, s.isFromVariable = value, text, false
	return true, nil
}

// trimmed omits the white space and the byte order marks that editors add. Joined files have a mark before each part.
func trimmed(text string) string {
	return strings.TrimSpace(strings.ReplaceAll(text, "\ufeff", ""))
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
