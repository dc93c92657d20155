// Package page uses the web page of real nodes over HTTP, without scripts. Package browser runs it in a real browser.
package page
