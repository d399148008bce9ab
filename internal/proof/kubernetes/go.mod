module github.com/dunlindb/dunlin/internal/proof/kubernetes

go 1.26.0
