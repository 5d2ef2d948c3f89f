/**
 * Drives a real browser over the DevTools protocol to open pages, evaluate code, press keys and
 * take screenshots. The browser is the command in RINGLET_BROWSER, or else an installed Chromium.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import type { Readable, Writable } from 'node:stream';

const names = ['chromium', 'chromium-browser', 'google-chrome'];

/** Returns the command that starts a browser, or `null` if none is installed. */
export function findBrowser(): string | null {
  const { RINGLET_BROWSER: given, PATH = '' } = process.env;
  if (given !== undefined) return given;
  const candidates = PATH.split(path.delimiter).flatMap((folder) =>
    names.map((name) => path.join(folder, name)),
  );
  return candidates.find((candidate) => fs.existsSync(candidate)) ?? null;
}

/** Flags that let the browser run in a container and without prompts. */
export const browserOptions: readonly string[] = [
  '--headless',
  '--disable-gpu',
  '--disable-dev-shm-usage',
  '--no-first-run',
  // Chromium's sandbox does not start as root. The browser opens only the tests' own pages.
  ...(process.getuid?.() === 0 ? ['--no-sandbox'] : []),
];

/** The fields that a key event needs in addition to the key's name. */
const keys = {
  Tab: { windowsVirtualKeyCode: 9 },
  Escape: { windowsVirtualKeyCode: 27 },
  Enter: { windowsVirtualKeyCode: 13, text: '\r' },
  ArrowRight: { windowsVirtualKeyCode: 39 },
  ArrowDown: { windowsVirtualKeyCode: 40 },
  '/': { windowsVirtualKeyCode: 191, text: '/' },
} as const;

/** The timeout for a condition in the page. It is long because pages are slow on a busy machine. */
const UNTIL_MS_MAX = 60_000;

interface Reply {
  readonly id?: number;
  readonly result?: unknown;
  readonly error?: { readonly message: string };
}

interface Evaluation {
  readonly result: { readonly value?: unknown };
  readonly exceptionDetails?: { readonly exception?: { readonly description?: string } };
}

export interface PictureSize {
  readonly width: number;
  readonly height: number;
  readonly isPhone?: boolean;
}

/**
 * A dedicated browser process with one window. Commands use a pipe, so no debugging port is open.
 */
export class TestBrowser {
  private readonly child: ChildProcess;
  private readonly profile: string;
  private readonly waiting = new Map<number, (reply: Reply) => void>();
  private lastId = 0;
  private session: string | undefined;

  static async open(command: string): Promise<TestBrowser> {
    const browser = new TestBrowser(command);
    const { targetId } = await browser.send('Target.createTarget', { url: 'about:blank' });
    const target = { targetId, flatten: true };
    const { sessionId } = await browser.send('Target.attachToTarget', target);
    browser.session = sessionId as string;
    // A headless window never has the focus, so its elements would otherwise get no focus events.
    await browser.send('Emulation.setFocusEmulationEnabled', { enabled: true });
    return browser;
  }

  private constructor(command: string) {
    this.profile = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-browser-'));
    const options = [
      ...browserOptions,
      '--remote-debugging-pipe',
      `--user-data-dir=${this.profile}`,
    ];
    this.child = spawn(command, options, {
      stdio: ['ignore', 'ignore', 'ignore', 'pipe', 'pipe'],
      detached: true,
    });
    process.once('exit', this.stop);
    let text = '';
    (this.child.stdio[4] as Readable).setEncoding('utf8').on('data', (part: string) => {
      const messages = (text + part).split('\0');
      text = messages.pop()!;
      for (const message of messages) this.receive(JSON.parse(message));
    });
  }

  async goTo(url: string): Promise<void> {
    await this.send('Page.navigate', { url });
    // The page may append to its URL as soon as it loads, so only the prefix is compared.
    await this.until(
      `location.href.startsWith(${JSON.stringify(url)}) && document.readyState === 'complete'`,
    );
  }

  /** Opens an additional tab, which this class does not control. */
  async openTab(url: string): Promise<void> {
    await this.send('Target.createTarget', { url });
  }

  /** Evaluates an expression in the page and awaits its result, which must be serializable. */
  async evaluate<T = unknown>(expression: string): Promise<T> {
    const options = { expression, awaitPromise: true, returnByValue: true };
    const answer = (await this.send('Runtime.evaluate', options)) as unknown as Evaluation;
    const { exceptionDetails, result } = answer;
    if (exceptionDetails !== undefined) {
      throw new Error(`${expression}: ${exceptionDetails.exception?.description}`);
    }
    return result.value as T;
  }

  /** Waits until an expression is true in the page. */
  async until(expression: string): Promise<void> {
    const isTrue = await this.evaluate(`new Promise((resolve) => {
      const endMs = performance.now() + ${UNTIL_MS_MAX};
      const look = () => {
        if (${expression}) resolve(true);
        else if (performance.now() > endMs) resolve(false);
        else setTimeout(look, 20);
      };
      look();
    })`);
    if (isTrue !== true)
      throw new Error(`timed out waiting for this condition in the browser: ${expression}`);
  }

  /** Presses a key in the focused element. */
  async press(key: keyof typeof keys): Promise<void> {
    const event = { key, code: key, ...keys[key] };
    await this.send('Input.dispatchKeyEvent', { type: 'keyDown', ...event });
    await this.send('Input.dispatchKeyEvent', { type: 'keyUp', ...event });
  }

  /** Clicks the middle of the element that an expression returns, with the mouse. `number` is 2 for the second click of a double click. */
  async click(element: string, number = 1): Promise<void> {
    const point = await this.evaluate<object>(`{
      const element = ${element};
      element.scrollIntoView({ block: 'nearest' });
      const { x, y, width, height } = element.getBoundingClientRect();
      ({ x: x + width / 2, y: y + height / 2 });
    }`);
    for (const type of ['mousePressed', 'mouseReleased'])
      await this.send('Input.dispatchMouseEvent', {
        type,
        ...point,
        button: 'left',
        clickCount: number,
      });
  }

  /** Enters text in the focused field, in place of its selection. */
  async type(text: string): Promise<void> {
    await this.send('Input.insertText', { text });
  }

  async resize({ width, height, isPhone = false }: PictureSize): Promise<void> {
    const metrics = { width, height, mobile: isPhone, deviceScaleFactor: isPhone ? 2 : 1 };
    await this.send('Emulation.setDeviceMetricsOverride', metrics);
  }

  async setColorScheme(value: 'light' | 'dark'): Promise<void> {
    await this.send('Emulation.setEmulatedMedia', {
      features: [{ name: 'prefers-color-scheme', value }],
    });
  }

  /** Takes a PNG screenshot of the window. */
  async takePicture(): Promise<Buffer> {
    const { data } = await this.send('Page.captureScreenshot', { format: 'png' });
    return Buffer.from(data as string, 'base64');
  }

  async close(): Promise<void> {
    process.off('exit', this.stop);
    const ended = once(this.child, 'exit');
    if (this.child.exitCode === null && this.child.signalCode === null) {
      this.stop();
      await ended;
    }
    fs.rmSync(this.profile, { recursive: true, force: true, maxRetries: 10 });
  }

  /** Kills the browser's process group, which includes its child processes. */
  private readonly stop = (): void => {
    process.kill(-this.child.pid!, 'SIGKILL');
  };

  private send(method: string, params: object = {}): Promise<Record<string, unknown>> {
    const id = ++this.lastId;
    const message = { id, method, params, sessionId: this.session };
    (this.child.stdio[3] as Writable).write(`${JSON.stringify(message)}\0`);
    return new Promise((resolve, reject) => {
      this.waiting.set(id, ({ result, error }) => {
        if (error === undefined) resolve(result as Record<string, unknown>);
        else reject(new Error(`${method}: ${error.message}`));
      });
    });
  }

  private receive(reply: Reply): void {
    if (reply.id === undefined) return;
    this.waiting.get(reply.id)?.(reply);
    this.waiting.delete(reply.id);
  }
}
