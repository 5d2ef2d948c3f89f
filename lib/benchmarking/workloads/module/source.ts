/** Imports a workload module, and describes its errors with their position in the user's files. */
import childProcess from 'node:child_process';
import fs from 'node:fs';
import {
  createRequire,
  type LoadHookSync,
  type ModuleHooks,
  type ResolveHookSync,
  registerHooks,
} from 'node:module';
import path from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { inspect } from 'node:util';
import { childProcessOptions } from '../../../../workers/system/node-options.ts';
import { isError, messageOf, quote, stacksOf } from '../../../core/errors.ts';
import { asInput, InputError } from '../../../terminal/exit.ts';
import { simulation } from '../current-simulation.ts';
import { forgetCopies, requireCopy, runningQuery, useCopiesOf, userFiles } from './common-js.ts';
import { isDeclaredEsModule, isEsModule } from './module-format.ts';

/** A simulation refuses child processes later. */
const { spawnSync } = childProcess;

const isCheckout = import.meta.url.endsWith('.ts');
const libraryUrl = new URL('../../../', import.meta.url);
const packageUrl = new URL(isCheckout ? '../' : '../../', libraryUrl);

/** A module that fails when it is evaluated. The modules that are imported after it are only read and linked. */
const STOP_URL = 'data:text/javascript,throw%20null';

let loadCount = 0;

/** Returns the query of a URL with which Node.js creates new copies of the user's files. */
function newQuery(isRequired = true): string {
  return loadCount++ === 0 && !isRequired ? '' : `?load=${loadCount}`;
}

const nodeOptions = [...process.execArgv, process.env.NODE_OPTIONS].join(' ');
const isAtLeast = (version: string): boolean =>
  process.versions.node.localeCompare(version, 'en', { numeric: true }) >= 0;

/** Before these versions, a `load` hook breaks CommonJS packages, so loaders run on a thread of their own. */
const mayHaveLoader =
  /(^| )(-r|--require|--import)\b/.test(nodeOptions) &&
  (isAtLeast('24.11.1') || (isAtLeast('22.22.3') && !isAtLeast('23')));

/** A loader such as tsx uses timers and random numbers, depending on what its cache has. */
const asReal = <T>(work: () => T): T => (simulation === null ? work() : simulation.asReal(work));
const load: LoadHookSync = (url, context, next) => asReal(() => next(url, context));

const withoutQuery = (url: string): string => url.split('?')[0]!;

export class WorkloadSource {
  private hasAddons = false;
  /** The files of packages that Ringlet's own files have imported, such as the base class of an adapter. */
  private readonly peerUrls = new Set<string>();
  private readonly isCompared: boolean;
  /** Each seed of a search and each module of a comparison gets its own copies of the user's files. */
  private readonly query: string;
  private hooks: ModuleHooks | null = null;
  private readonly url: string;
  /** The URLs with which the module and the files of `load` are imported. */
  private readonly entryUrls = new Set<string>();
  /** The URLs of those files and of the files that they import, except for packages. They have no query. */
  private readonly userUrls = new Set<string>();
  /** The ES modules among them. */
  private readonly esUrls = new Set<string>();
  /** The files of the packages that the user's files import. The instances of a module share one copy of each. */
  private readonly packageUrls = new Set<string>();

  /** @param isCompared True if other modules are loaded too. Only the query then tells their files apart. */
  constructor(file: string, isCompared = false) {
    this.query = newQuery(isCompared);
    this.isCompared = isCompared;
    const what = `Cannot load the workload ${quote(file)}`;
    if (!fs.existsSync(file)) throw new InputError(`${what}: the file does not exist.`);
    if (!fs.statSync(file).isFile() || !/\.[cm]?[jt]s$/.test(file)) {
      throw new InputError(`${what}: it is not a .ts, .mts, .cts, .js, .mjs or .cjs file.`);
    }
    this.url = pathToFileURL(asInput(what, () => fs.realpathSync(file))).href;
  }

  /** True if a later module in this thread could not get new copies of what this one has loaded. */
  get isBoundToThread(): boolean {
    return this.hasAddons || !this.peerUrls.isDisjointFrom(this.packageUrls);
  }

  /** Resolves to the module's default export. */
  async import(): Promise<unknown> {
    useCopiesOf(simulation?.process ?? this, this.query, true);
    // The hook stays registered, because the module may import other files later.
    this.hooks = registerHooks({
      resolve: this.resolve,
      ...(simulation !== null && mayHaveLoader && { load }),
    });
    const { default: exported } = await this.importEntry(this.url + this.query);
    // A module that was compiled to CommonJS wraps its default export.
    return exported?.__esModule === true ? exported.default : exported;
  }

  /** Returns the `load` function for one start of an instance. All its calls share one new copy of each file. */
  createLoader(): (file: string | URL) => Promise<unknown> {
    const query = newQuery();
    const owner = simulation?.process ?? {};
    return async (file) => {
      const url = this.urlOf(file);
      useCopiesOf(owner, query);
      this.entryUrls.add(url + query);
      if (!isEsModule(url)) {
        this.addFile(url);
        const exported = createRequire(this.url)(fileURLToPath(url));
        return { default: exported, ...exported };
      }
      // Reading the files is real I/O, for which the clock stops. Their code may then wait for the cluster.
      const linking = `import '${STOP_URL}'; import ${JSON.stringify(url + query)};`;
      await simulation
        ?.hold(import(`data:text/javascript,${encodeURIComponent(linking)}`))
        .catch(() => {});
      useCopiesOf(owner, query);
      return this.importEntry(url + query);
    };
  }

  private addFile(url: string): void {
    this.userUrls.add(url);
    userFiles.add(fileURLToPath(url));
  }

  private urlOf(file: string | URL): string {
    const isUrl = file instanceof URL || (typeof file === 'string' && file.startsWith('file:'));
    if (!isUrl && typeof file !== 'string')
      throw new TypeError(
        `load() needs the path of a file, but got ${inspect(file, { depth: 0 })}`,
      );
    const directory = path.dirname(fileURLToPath(this.url));
    const absolute = isUrl ? fileURLToPath(file) : path.resolve(directory, file as string);
    if (fs.statSync(absolute, { throwIfNoEntry: false })?.isFile())
      return pathToFileURL(fs.realpathSync(absolute)).href;
    throw new Error(
      `load() cannot find the file ${quote(absolute)}. Give its path from the workload module, with its extension`,
    );
  }

  private importEntry(url: string) {
    this.entryUrls.add(url);
    return import(url).catch((error: unknown) => {
      if (error instanceof SyntaxError && this.positionOf(error) === '') this.locate(error);
      throw error;
    });
  }

  close(): void {
    this.hooks?.deregister();
    forgetCopies([...this.packageUrls].map((url) => fileURLToPath(url)));
  }

  /** Describes a thrown value on one line, as in ` at shop.ts:12: the message`. */
  describe(error: unknown): string {
    const hasMessage = isError(error) || typeof error === 'string';
    const text = hasMessage ? messageOf(error) : `it threw ${inspect(error, { depth: 0 })}`;
    return `${this.positionOf(error)}: ${text.replace(/[\s\p{Cc}]+/gu, ' ').trim()}`;
  }

  /** Returns true if the stack of an error has a frame in this module's own copy of an ES module. */
  hasFrameIn(error: unknown): boolean {
    return [...this.entryUrls].some((url) => stacksOf(error).includes(`${new URL(url).search}:`));
  }

  /** Returns ` at FILE:LINE` for the innermost frame in a user's file, or else an empty string. */
  positionOf(error: unknown): string {
    for (const frame of stacksOf(error).split('\n')) {
      for (const url of this.userUrls) {
        const file = fileURLToPath(url);
        const rest = frame.split(url)[1] ?? frame.split(file)[1];
        const line = rest?.match(/^(?:\?[^:]*)?:(\d+)/);
        if (!line) continue;
        const relative = path.relative('.', file);
        return ` at ${relative.startsWith('..') ? file : relative}:${line[1]}`;
      }
    }
    return '';
  }

  private readonly resolve: ResolveHookSync = (specifier, context, next) => {
    const entryUrl = entryUrlOf(specifier);
    if (entryUrl !== null) return { url: entryUrl, shortCircuit: true };
    const resolved = asReal(() => next(specifier, context));
    const { url } = resolved;
    const parentUrl = context.parentURL ?? '';
    const [fileUrl, parentFileUrl] = [withoutQuery(url), withoutQuery(parentUrl)];
    const isFile = url.startsWith('file:') && !url.startsWith(libraryUrl.href);
    const isImported = isFile && this.userUrls.has(parentFileUrl);
    const isPackage = isImported
      ? url.includes('/node_modules/')
      : isFile && this.packageUrls.has(parentFileUrl);
    const isEntry = this.entryUrls.has(specifier);
    if (isFile && parentUrl.startsWith(libraryUrl.href)) this.peerUrls.add(fileUrl);
    if (!isEntry && !isImported && !isPackage) return resolved;
    this.hasAddons ||= url.endsWith('.node');
    if (this.hasAddons) simulation?.io?.watchAddons();
    if (isPackage) this.packageUrls.add(fileUrl);
    else this.addFile(fileUrl);
    const ownUrl = isEntry || url.includes('?') ? url : url + this.queryOf(parentUrl, isPackage);
    const isEs = isPackage ? isDeclaredEsModule(fileUrl) : isEsModule(fileUrl);
    if (isEs && !isPackage) this.esUrls.add(fileUrl);
    if ([...context.conditions].includes('require')) {
      if (isEs && !isPackage) this.entryUrls.add(ownUrl);
      if (isEs) requireCopy(ownUrl);
      return resolved;
    }
    if (!isEs || isPackage) return { ...resolved, url: ownUrl };
    const format = fileUrl.endsWith('js') ? 'module' : 'module-typescript';
    return { ...resolved, url: ownUrl, format };
  };

  /** An ES module imports the copies that have its own query, and a CommonJS file those of the running process. */
  private queryOf(parentUrl: string, isPackage: boolean): string {
    if (isPackage) return this.isCompared ? '' : this.query;
    const isEs = this.esUrls.has(withoutQuery(parentUrl));
    return (isEs ? /\?load=\d+$/.exec(parentUrl)?.[0] : runningQuery()) ?? this.query;
  }

  /** Adds the position to a syntax error in an ES module, which Node.js prints but does not expose. */
  private locate(error: SyntaxError): void {
    const { env } = childProcessOptions();
    for (const url of [...this.esUrls].filter((one) => one.endsWith('js'))) {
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
