/** Imports a workload module, and describes its errors with their position in the user's files. */
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import { createRequire, type ModuleHooks, type ResolveHookSync, registerHooks } from 'node:module';
import path from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { inspect } from 'node:util';
import { childProcessOptions } from '../../../../workers/system/node-options.ts';
import { isError, messageOf, quote, stacksOf } from '../../../core/errors.ts';
import { asInput, InputError } from '../../../terminal/exit.ts';

const isCheckout = import.meta.url.endsWith('.ts');
const libraryUrl = new URL('../../../', import.meta.url);
const packageUrl = new URL(isCheckout ? '../' : '../../', libraryUrl);

let loadCount = 0;

export class WorkloadSource {
  /** A search runs many seeds in one thread, and each gets new instances of the user's files. */
  private readonly query = loadCount++ === 0 ? '' : `?load=${loadCount}`;
  private hooks: ModuleHooks | null = null;
  private readonly url: string;
  /** The URLs of the module and of the files that it imports, except for packages. */
  private readonly userUrls = new Set<string>();
  /** The JavaScript files among them that are ES modules. */
  private readonly scriptUrls = new Set<string>();

  constructor(file: string) {
    const what = `Cannot load the workload ${quote(file)}`;
    if (!fs.existsSync(file)) throw new InputError(`${what}: the file does not exist.`);
    if (!fs.statSync(file).isFile() || !/\.[cm]?[jt]s$/.test(file)) {
      throw new InputError(`${what}: it is not a .ts, .mts, .cts, .js, .mjs or .cjs file.`);
    }
    this.url = pathToFileURL(asInput(what, () => fs.realpathSync(file))).href;
  }

  /** Resolves to the module's default export. */
  async import(): Promise<unknown> {
    // The hook stays registered, because the module may import other files later.
    this.hooks = registerHooks({ resolve: this.resolve });
    const { default: exported } = await import(this.url).catch((error: unknown) => {
      if (error instanceof SyntaxError && this.positionOf(error) === '') this.locate(error);
      throw error;
    });
    // A module that was compiled to CommonJS wraps its default export.
    return exported?.__esModule === true ? exported.default : exported;
  }

  close(): void {
    this.hooks?.deregister();
    const { cache } = createRequire(this.url);
    for (const url of this.userUrls) delete cache[fileURLToPath(url)];
  }

  /** Describes a thrown value on one line, as in ` at shop.ts:12: the message`. */
  describe(error: unknown): string {
    const hasMessage = isError(error) || typeof error === 'string';
    const text = hasMessage ? messageOf(error) : `it threw ${inspect(error, { depth: 0 })}`;
    return `${this.positionOf(error)}: ${text.replace(/[\s\p{Cc}]+/gu, ' ').trim()}`;
  }

  /** Returns ` at FILE:LINE` for the innermost frame in a user's file, or else an empty string. */
  positionOf(error: unknown): string {
    for (const frame of stacksOf(error).split('\n')) {
      for (const url of this.userUrls) {
        const file = fileURLToPath(url);
        const line = (frame.split(`${url}:`)[1] ?? frame.split(`${file}:`)[1])?.match(/^\d+/);
        if (!line) continue;
        const relative = path.relative('.', file);
        return ` at ${relative.startsWith('..') ? file : relative}:${line[0]}`;
      }
    }
    return '';
  }

  private readonly resolve: ResolveHookSync = (specifier, context, next) => {
    const entryUrl = entryUrlOf(specifier);
    if (entryUrl !== null) return { url: entryUrl, shortCircuit: true };
    const resolved = next(specifier, context);
    const { url } = resolved;
    const isUserImport =
      this.userUrls.has(context.parentURL ?? '') &&
      url.startsWith('file:') &&
      !url.includes('/node_modules/') &&
      !url.startsWith(libraryUrl.href);
    if (specifier !== this.url && !isUserImport) return resolved;
    const own = { ...resolved, url: url.includes('?') ? url : url + this.query };
    this.userUrls.add(own.url);
    if (!isEsModule(url)) return own;
    if (url.endsWith('js')) this.scriptUrls.add(url);
    return { ...own, format: url.endsWith('js') ? 'module' : 'module-typescript' };
  };

  /** Adds the position to a syntax error in an ES module, which Node.js prints but does not expose. */
  private locate(error: SyntaxError): void {
    const { env } = childProcessOptions();
    for (const url of this.scriptUrls) {
      const options = { input: fs.readFileSync(new URL(url)), encoding: 'utf8', env } as const;
      const { stderr } = spawnSync(process.execPath, ['--check', '--input-type=module'], options);
      const line = /^\[stdin\]:(\d+)/.exec(stderr)?.[1];
      if (line === undefined || !stderr.includes(error.message)) continue;
      error.stack = `${url}:${line}\n${error.stack}`;
      return;
    }
  }
}

/**
 * Resolves `ringlet` and its subpaths to the running installation, because a job queue cannot use a
 * cluster of another one. Returns `null` for any other specifier.
 */
function entryUrlOf(specifier: string): string | null {
  if (!/^ringlet(\/|$)/.test(specifier)) return null;
  const { exports } = JSON.parse(fs.readFileSync(new URL('package.json', packageUrl), 'utf8'));
  const built: string | undefined = exports[specifier.replace('ringlet', '.')]?.default;
  if (built === undefined) return null;
  return new URL(isCheckout ? built.replace(/dist\/(.*)js$/, '$1ts') : built, packageUrl).href;
}

/** Detects an ES module by its syntax, because `npm init` creates a CommonJS project. */
function isEsModule(url: string): boolean {
  if (!/\.[jt]s$/.test(url)) return /\.m[jt]s$/.test(url);
  const text = fs.readFileSync(new URL(url), 'utf8');
  return (
    /(^|;)\s*(import|export)\s+(?!type\b)[\w{*'"]/m.test(text) && !/^module\.exports\b/m.test(text)
  );
}
