package varve

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

var (
	codeBlock    = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	markdownLink = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading      = regexp.MustCompile(`(?m)^#+ (.*)$`)
	notInAnchor  = regexp.MustCompile(`[^\pL\pN _-]`)
	pageMention  = regexp.MustCompile(`docs/[\w/-]+\.md`)
)

// texts reads the files of the repository whose path matches a pattern.
func texts(t *testing.T, pattern string) map[string]string {
	t.Helper()
	all, wanted := map[string]string{}, regexp.MustCompile(pattern)
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains([]string{".git", "bin", "dist", "testdata"}, d.Name()):
			return filepath.SkipDir
		case d.Type().IsRegular() && wanted.MatchString(path):
			b, err := os.ReadFile(path)
			all[path] = string(b)
			return err
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func prose(page string) string { return codeBlock.ReplaceAllString(page, "") }

// anchors are those that GitHub makes of a page's headings.
func anchors(page string) (list []string) {
	for _, m := range heading.FindAllStringSubmatch(prose(page), -1) {
		list = append(list, strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-"))
	}
	return list
}

// TestLinks: every relative link of a Markdown file leads to a file, and to a heading if it names one.
func TestLinks(t *testing.T) {
	pages := texts(t, `\.md$`)
	for path, page := range pages {
		for _, m := range markdownLink.FindAllStringSubmatch(prose(page), -1) {
			if strings.Contains(m[1], "://") {
				continue
			}
			file, anchor, _ := strings.Cut(m[1], "#")
			target := path
			if file != "" {
				target = filepath.Join(filepath.Dir(path), file)
			}
			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s: link %s: %v", path, m[1], err)
			} else if anchor != "" && !slices.Contains(anchors(pages[target]), anchor) {
				t.Errorf("%s: link %s: %s has no such heading", path, m[1], target)
			}
		}
	}
}

// TestMentionedPages: the pages exist that messages, comments, scripts and packaging name.
func TestMentionedPages(t *testing.T) {
	for path, text := range texts(t, `\.(go|md|sh)$|^packaging/|^Makefile$`) {
		for _, page := range pageMention.FindAllString(text, -1) {
			if _, err := os.Stat(page); err != nil {
				t.Errorf("%s: %v", path, err)
			}
		}
	}
}

// TestManual: the index lists every page, and prose wraps at 120 columns. Rows of tables cannot wrap.
func TestManual(t *testing.T) {
	pages := texts(t, `^docs/.*\.md$|^README\.md$`)
	for path, page := range pages {
		link := "(" + strings.TrimPrefix(path, "docs/") + ")"
		if filepath.Base(path) != "README.md" && !strings.Contains(pages["docs/README.md"], link) {
			t.Errorf("docs/README.md does not list %s", path)
		}
		for _, line := range strings.Split(prose(page), "\n") {
			if utf8.RuneCountInString(line) > 120 && !strings.HasPrefix(line, "|") {
				t.Errorf("%s: a line is wider than 120 columns: %s", path, line)
			}
		}
	}
}
