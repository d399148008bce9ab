package admin

import (
	"encoding/hex"
	"encoding/json"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/catalog/access"
)

// parseSavedTokens reads the tokens that a restore gives to a new user.
func parseSavedTokens(value json.RawMessage) (tokens []access.SavedToken, p *web.Problem) {
	refusal := web.BadParameter("tokens", `tokens is no list such as [{"sha256":"64 hex digits","expires":null}]`)
	var list []struct {
		SHA256  string
		Expires time.Time
	}
	if json.Unmarshal(value, &list) != nil {
		return nil, refusal
	}
	for _, item := range list {
		t := access.SavedToken{Expires: item.Expires}
		hash, err := hex.DecodeString(item.SHA256)
		if err != nil || len(hash) != len(t.Hash) {
			return nil, refusal
		}
		copy(t.Hash[:], hash)
		tokens = append(tokens, t)
	}
	return tokens, nil
}
