package main

import (
	"embed"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// completionScripts ask dunlin __complete, so they stay right when commands change. The Debian package installs the same files.
//
//go:embed completion
var completionScripts embed.FS

type completionCmd struct {
	Shell string `arg:"" enum:"bash,zsh,fish" help:"bash, zsh or fish."`
}

// Help is shown below the flags of completion.
func (completionCmd) Help() string {
	return `Add one line to the shell's start-up file:

  source <(dunlin completion bash)    # ~/.bashrc
  source <(dunlin completion zsh)     # ~/.zshrc, after compinit
  dunlin completion fish | source     # ~/.config/fish/config.fish`
}

// Run prints the script.
func (c *completionCmd) Run(s *streams) error {
	script, err := completionScripts.ReadFile("completion/dunlin." + c.Shell)
	if err != nil {
		return err
	}
	_, err = s.out.Write(script)
	return err
}

type completeCmd struct {
	Words []string `arg:"" optional:"" help:"The words after dunlin, up to the cursor."`
}

// Run prints a line for each completion of the last word: the word, a tab, and its help. Without any, the shell offers files.
func (c *completeCmd) Run(ctx *kong.Context, s *streams) error {
	var out strings.Builder
	for _, o := range complete(ctx.Model.Node, c.Words) {
		fmt.Fprintf(&out, "%s\t%s\n", o.word, laterSentences.ReplaceAllString(o.help, ""))
	}
	_, err := fmt.Fprint(s.out, out.String())
	return err
}

var laterSentences = regexp.MustCompile(`\.( [A-Z].*)?$`)

type offer struct{ word, help string }

// complete returns what the last of the words may become.
func complete(node *kong.Node, words []string) []offer {
	if len(words) == 0 || slices.Contains(words[:len(words)-1], "--") {
		return nil
	}
	var awaited *kong.Flag // the next word is its value
	arguments, last := 0, words[len(words)-1]
	for _, word := range words[:len(words)-1] {
		child := slices.IndexFunc(node.Children, func(n *kong.Node) bool { return n.Name == word || slices.Contains(n.Aliases, word) })
		switch {
		case awaited != nil:
			awaited = nil
		case len(word) > 1 && word[0] == '-':
			if flag := flagNamed(node, word); flag != nil && !flag.IsBool() && !flag.IsCounter() {
				awaited = flag
			}
		case child >= 0:
			node = node.Children[child]
		default:
			arguments++
		}
	}
	var offers []offer
	switch name, _, assigns := strings.Cut(last, "="); {
	case awaited != nil:
		offers = choices(awaited.Value, "")
	case assigns && flagNamed(node, name) != nil:
		offers = choices(flagNamed(node, name).Value, name+"=")
	case strings.HasPrefix(last, "-"):
		for _, flag := range flagsOf(node) {
			offers = append(offers, offer{"--" + flag.Name, flag.Help})
		}
	case arguments < len(node.Positional):
		offers = choices(node.Positional[arguments], "")
	case arguments == 0:
		for _, child := range node.Children {
			if !child.Hidden {
				offers = append(offers, offer{child.Name, child.Help})
			}
		}
	}
	return slices.DeleteFunc(offers, func(o offer) bool { return !strings.HasPrefix(o.word, last) })
}

// flagsOf returns the visible flags of a command, with those of its parents and of its default subcommand.
func flagsOf(node *kong.Node) []*kong.Flag {
	if node.DefaultCmd != nil {
		node = node.DefaultCmd
	}
	return slices.Concat(node.AllFlags(true)...)
}

func flagNamed(node *kong.Node, word string) *kong.Flag {
	for _, flag := range flagsOf(node) {
		if word == "--"+flag.Name || flag.Short != 0 && word == "-"+string(flag.Short) {
			return flag
		}
	}
	return nil
}

// choices returns the fixed words of a value: its enum, or the words in lower case of a placeholder such as SIZE|auto.
func choices(v *kong.Value, prefix string) (offers []offer) {
	words := v.EnumSlice()
	if v.Enum == "" && v.Flag != nil {
		words = strings.Split(v.Flag.PlaceHolder, "|")
	}
	for _, word := range words {
		if word != "" && strings.Trim(word, "abcdefghijklmnopqrstuvwxyz-") == "" {
			offers = append(offers, offer{word: prefix + word})
		}
	}
	return offers
}
