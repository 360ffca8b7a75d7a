package lockfile

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"

	yamlv3 "go.yaml.in/yaml/v3"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	"sigs.k8s.io/yaml"
)

var (
	// arrayStart matches the beginning of a JSON array of objects.
	arrayStart = regexp.MustCompile(`^\s*\[\s*[{\]]`)
	// jsonLine matches a line on which a JSON object, or an array of them, begins.
	jsonLine = regexp.MustCompile(`(?m)^(\[\s*)?\{\s*"`)
)

func isJSON(data []byte) bool { return utilyaml.IsJSONBuffer(data) || arrayStart.Match(data) }

// split returns each document of a stream as JSON, without the empty ones.
func split(data []byte, limitMiB int) (documents []json.RawMessage, err error) {
	if isJSON(data) {
		documents, err = jsonDocuments(data)
	} else {
		documents, err = yamlDocuments(data, limitMiB<<20)
	}
	switch {
	case errors.Is(err, errAliasesTooLarge):
		return nil, fmt.Errorf("is larger than %d MiB once its YAML aliases are expanded", limitMiB)
	case err != nil:
		return nil, explainSyntax(data, err)
	}
	return slices.DeleteFunc(documents, func(document json.RawMessage) bool { return string(document) == "null" }), nil
}

func jsonDocuments(data []byte) (documents []json.RawMessage, err error) {
	decoder := json.NewDecoder(bytes.NewReader(data))
	for {
		var document json.RawMessage
		err := decoder.Decode(&document)
		if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
			before := data[:min(syntax.Offset, int64(len(data)))]
			err = fmt.Errorf("line %d: %w", bytes.Count(before, []byte("\n"))+1, err)
		}
		switch {
		case errors.Is(err, io.EOF):
			return documents, nil
		case err != nil:
			return nil, err
		}
		documents = append(documents, document)
	}
}

// yamlDocuments rejects repeated keys. Otherwise, only the last of several exports that were appended to one file would count.
// limit is the greatest size of the stream with its aliases expanded, in bytes.
func yamlDocuments(data []byte, limit int) (documents []json.RawMessage, err error) {
	texts, err := splitYAML(data)
	if err != nil {
		return nil, err
	}
	if err := checkAliases(texts, limit-len(data)); err != nil {
		return nil, err
	}
	for _, text := range texts {
		if err := checkSingleValue(text); err != nil {
			return nil, err
		}
		document, err := yaml.YAMLToJSONStrict(text)
		if err != nil {
			return nil, err
		}
		documents = append(documents, document)
	}
	return documents, nil
}

// checkSingleValue fails if JSON follows the value of a YAML document, because the converter would ignore it.
func checkSingleValue(text []byte) error {
	if !jsonLine.Match(text) {
		return nil
	}
	decoder := yamlv3.NewDecoder(bytes.NewReader(text))
	if err := decoder.Decode(&yamlv3.Node{}); err != nil {
		return err
	}
	if err := decoder.Decode(&yamlv3.Node{}); !errors.Is(err, io.EOF) {
		return errors.New("a YAML document has several values: separate them with ---")
	}
	return nil
}

func splitYAML(data []byte) (texts [][]byte, err error) {
	reader := utilyaml.NewYAMLReader(bufio.NewReader(bytes.NewReader(data)))
	for {
		text, err := reader.Read()
		switch {
		case errors.Is(err, io.EOF):
			return texts, nil
		case err != nil:
			return nil, err
		}
		texts = append(texts, text)
	}
}

// explainSyntax returns the error for a stream that cannot be parsed. Text above JSON makes the stream look like YAML, whose
// parser then blames a line of the JSON.
func explainSyntax(data []byte, cause error) error {
	if number, line := lineAboveJSON(data); number > 0 {
		return fmt.Errorf("line %d: %.120q is not part of the JSON below it: remove it, and do not redirect kubectl's warnings into the file", number, line)
	}
	return fmt.Errorf("is incomplete, or is neither JSON nor YAML: %w", cause)
}

// lineAboveJSON returns the first line of text above the JSON in a stream, and its number. The number is zero if there is no
// such line, or if the JSON is a document in a YAML stream.
func lineAboveJSON(data []byte) (number int, line []byte) {
	start := jsonLine.FindIndex(data)
	if start == nil || isJSON(data) {
		return 0, nil
	}
	above := data[:start[0]]
	if bytes.HasPrefix(above, []byte("---")) || bytes.Contains(above, []byte("\n---")) {
		return 0, nil
	}
	for text := range bytes.Lines(above) {
		number++
		line = bytes.TrimSpace(text)
		isComment := bytes.HasPrefix(line, []byte("#"))
		if len(line) > 0 && !isComment {
			return number, line
		}
	}
	return 0, nil
}
