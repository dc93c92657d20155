package browser

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const patience = time.Minute

// tab is the only tab of a Chromium.
type tab struct {
	ctx    context.Context
	base   string // of the page
	folder string // for screenshots
	shots  int

	mu     sync.Mutex
	errors []string // of the console, with violations of the policy
}

// newTab starts a Chromium that can resolve no name, so that it reaches nothing but 127.0.0.1.
func newTab(t harness.T, folder string) *tab {
	home := t.TempDir()
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath("chromium"), chromedp.NoSandbox, chromedp.DisableGPU, chromedp.IgnoreCertErrors,
		chromedp.Env("HOME="+home, "XDG_CONFIG_HOME="+home, "XDG_CACHE_HOME="+home), chromedp.WSURLReadTimeout(patience),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"), chromedp.Flag("no-proxy-server", true),
		chromedp.Flag("disable-component-update", true), chromedp.Flag("disable-features", "Translate,MediaRouter,DnsOverHttps,OptimizationHints"),
		chromedp.Flag("hide-scrollbars", true))
	allocator, stop := chromedp.NewExecAllocator(context.Background(), options...)
	ctx, cancel := chromedp.NewContext(allocator)
	b := &tab{ctx: ctx, folder: folder}
	var listener sync.WaitGroup
	t.Cleanup(func() { cancel(); stop(); listener.Wait() })
	if err := chromedp.Do(ctx, chromedp.EmulateViewport(1200, 700)); err != nil {
		t.Fatal(err)
	}
	console := chromedp.Console(ctx)
	listener.Go(func() {
		for message, err := range console {
			if err == nil {
				b.mu.Lock()
				b.errors = append(b.errors, message.Text+" "+message.URL)
				b.mu.Unlock()
			}
		}
	})
	return b
}

// messages returns what the console got since the last call.
func (b *tab) messages() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	got := b.errors
	b.errors = nil
	return got
}

func run[T any](b *tab, action chromedp.Action[T]) (T, error) {
	ctx, cancel := context.WithTimeout(b.ctx, patience)
	defer cancel()
	return chromedp.Run(ctx, action)
}

func must[T any](t harness.T, b *tab, action chromedp.Action[T]) T {
	result, err := run(b, action)
	if err != nil {
		t.Fatal(err)
	}
	return result
}

func (b *tab) open(t harness.T, path string) { must(t, b, chromedp.Navigate(b.base+path)) }

// await returns when the visible text has all texts.
func (b *tab) await(t harness.T, texts ...string) {
	harness.Eventually(t, patience, "a text", func() error {
		shown, err := run(b, chromedp.Evaluate[string](`document.readyState == "complete" ? document.body.innerText : ""`))
		for _, text := range texts {
			if err == nil && !strings.Contains(shown, text) {
				err = fmt.Errorf("%q is not in:\n%s", text, shown)
			}
		}
		return err
	})
}

// lacks fails if the visible text has a text.
func (b *tab) lacks(t harness.T, text string) {
	if shown := must(t, b, chromedp.Evaluate[string]("document.body.innerText")); strings.Contains(shown, text) {
		t.Errorf("%q is in:\n%s", text, shown)
	}
}

// press goes to a link, button or field with the Tab key, and types there. Nothing here uses a mouse.
func (b *tab) press(t harness.T, label, keys string) {
	const tabsMax = 80
	for range tabsMax {
		focused := must(t, b, chromedp.Evaluate[string](`(e => e == document.body ? "" : e.ariaLabel ?? (e.labels?.[0] ?? e).innerText)(document.activeElement)`))
		if strings.HasPrefix(focused, label) {
			must(t, b, chromedp.KeyEvent(keys))
			return
		}
		must(t, b, chromedp.KeyEvent("\t"))
	}
	t.Fatalf("the Tab key does not reach %q", label)
}

// shoot saves the screen in both schemes and three widths, and fails if it is wider than the window.
func (b *tab) shoot(t harness.T, name string) {
	for _, width := range []int64{360, 390, 1200} {
		must(t, b, chromedp.EmulateViewport(width, 700))
		if wide := must(t, b, chromedp.Evaluate[int64]("document.documentElement.scrollWidth")); wide > width {
			t.Errorf("%s is %d px wide in a window of %d", name, wide, width)
		}
		for _, scheme := range []string{"dark", "light"} {
			if _, err := chromedp.Call(b.ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}}}); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(b.folder, fmt.Sprintf("%s-%s-%d.png", name, scheme, width)), must(t, b, chromedp.FullScreenshot(100)), 0o644); err != nil {
				t.Fatal(err)
			}
			b.shots++
		}
	}
}

// tour shoots the five sections.
func (b *tab) tour(t harness.T, name string) {
	for _, section := range []string{"locks", "services", "caches", "activity", "overview"} {
		b.open(t, strings.TrimPrefix(section, "overview"))
		b.shoot(t, name+"-"+section)
	}
}

// micros returns the median time in which a screen arrives.
func (b *tab) micros(t harness.T, path string) int {
	return must(t, b, chromedp.Evaluate[int](fmt.Sprintf(`(async () => {
		const times = [];
		for (let i = 0; i < 51; i++) {
			const began = performance.now();
			await (await fetch(%q)).text();
			times.push(performance.now() - began);
		}
		return Math.round(1000 * times.sort((a, b) => a - b)[25]);
	})()`, path), chromedp.EvalAwaitPromise))
}
