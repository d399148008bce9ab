// Package browser tests the console and the laboratory in a real Chromium, against real nodes. It is a module of its own, so that
// users of Dunlin never download chromedp. The tests fail without the program chromium.
//
// With DUNLIN_SCREENSHOTS=DIR, they save each page there: wide and narrow, light and dark.
package browser
