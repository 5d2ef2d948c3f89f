/** A user of the web UI in a real browser, who clicks with the mouse. A test can also delay the responses to the page. */
import type { ExecutionContext } from 'ava';
import { Cluster, type ClusterOptions } from '../../../lib/index.ts';
import type { CallName } from '../../../lib/local-cluster/web-ui/calls.ts';
import { openPage } from '../../../lib/local-cluster/web-ui/entry.ts';
import { findBrowser, TestBrowser } from './browser.ts';

/** Returns an expression for the visible elements that match a selector. */
export const shown = (selector: string): string =>
  `[...document.querySelectorAll(${JSON.stringify(selector)})].filter((one) => one.checkVisibility())`;

/** Returns an expression for the texts of those elements, with `|` between them. */
export const textOf = (selector: string): string =>
  `${shown(selector)}.map(({ textContent }) => textContent).join('|')`;

/** Counts the calls of the page, and holds back the responses of those in `held`. */
const INTERCEPT = `{
  const { fetch } = window;
  Object.assign(window, { held: new Map(), sent: [] });
  window.fetch = async (url, options) => {
    const name = url.split('/').at(-1);
    const hold = held.get(name);
    sent.push(name);
    const response = await fetch(url, options);
    const body = await response.json();
    if (hold) await new Promise((resolve) => hold.push(resolve));
    return { ok: response.ok, json: () => body };
  };
}`;

export class PageUser {
  readonly cluster: Cluster;
  readonly browser: TestBrowser;
  private holdCount = 0;

  /** @param fill Writes the cluster's data before the page opens. */
  static async open(
    t: ExecutionContext,
    options: ClusterOptions,
    fill?: (cluster: Cluster) => Promise<unknown>,
  ): Promise<PageUser> {
    const base = { threads: 1, durability: 'memory', requestTimeoutMs: 60_000 } as const;
    const cluster = await Cluster.open({ ...base, ...options });
    t.teardown(() => cluster.close());
    await fill?.(cluster);
    const page = await openPage(cluster);
    t.teardown(() => page.close());
    const browser = await TestBrowser.open(findBrowser()!);
    t.teardown(() => browser.close());
    await browser.resize({ width: 1400, height: 1000 });
    await browser.goTo(page.url);
    await browser.until(`${shown('.tile')}.length > 0`);
    await browser.evaluate(INTERCEPT);
    return new PageUser(cluster, browser);
  }

  private constructor(cluster: Cluster, browser: TestBrowser) {
    this.cluster = cluster;
    this.browser = browser;
  }

  /** Waits for the first matching element whose text starts with `text`, and clicks it. */
  async click(selector: string, text = '', number = 1): Promise<void> {
    const element = `${shown(selector)}.find((one) => one.textContent.startsWith(${JSON.stringify(text)}))`;
    await this.browser.until(element);
    await this.browser.click(element, number);
  }

  /** Types over the content of a field. */
  async type(selector: string, text: string): Promise<void> {
    await this.click(selector);
    await this.browser.evaluate('document.activeElement.select()');
    await this.browser.type(text);
  }

  /** Chooses an option of a menu, whose popup a headless browser does not show. */
  async choose(selector: string, value: string): Promise<void> {
    const [menu, json] = [`${shown(selector)}[0]`, JSON.stringify(value)];
    await this.browser.until(`[...${menu}?.options ?? []].some(({ value }) => value === ${json})`);
    await this.browser.evaluate(
      `Object.assign(${menu}, { value: ${json} }).dispatchEvent(new Event('change', { bubbles: true }))`,
    );
  }

  text(selector: string): Promise<string> {
    return this.browser.evaluate(textOf(selector));
  }

  /** Returns a property, such as `value`, of each matching element. */
  read<T = string>(selector: string, property: string): Promise<T[]> {
    return this.browser.evaluate(`${shown(selector)}.map((one) => one.${property})`);
  }

  /** Waits until the texts of the matching elements match a pattern. */
  sees(selector: string, pattern: RegExp): Promise<void> {
    return this.browser.until(`${pattern}.test(${textOf(selector)})`);
  }

  countCalls(name: CallName): Promise<number> {
    return this.browser.evaluate(`sent.filter((one) => one === '${name}').length`);
  }

  /** Holds back the response to a call that `send` causes, and returns the function that lets the page handle it. */
  async delay(name: CallName, send: () => Promise<unknown>): Promise<() => Promise<void>> {
    const { browser } = this;
    const hold = `window.hold${++this.holdCount}`;
    await browser.evaluate(`held.set('${name}', ${hold} = []).size`);
    await send();
    await browser.until(`${hold}.length > 0`);
    await browser.evaluate(`held.delete('${name}')`);
    // The page handles a response in microtasks, which all run before the evaluation returns.
    return () => browser.evaluate(`for (const resolve of ${hold}) resolve()`);
  }
}
