/**
 * Gives each module and each simulated process its own copies of the files that `require` loads. Node.js caches these by their
 * paths, so a query does not renew them. The entries of the running process are put into that cache before each `require`.
 */
import Module, { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { simulation } from '../current-simulation.ts';

/** The paths of the user's files that have been loaded in this thread. */
export const userFiles = new Set<string>();

const { cache } = createRequire(import.meta.url);
const { require } = Module.prototype;
const entries = new WeakMap<object, typeof cache>();
/** The query with which each owner imports ES modules. */
const queries = new WeakMap<object, string>();
let current: object = entries;
/** The number of times that files have been removed from the cache. */
let generation = 0;
let wrapperCount = 0;

function requireInProcess(this: Module, id: string): unknown {
  switchTo(simulation?.process ?? current);
  // Node.js remembers resolutions by `path`. With one of an earlier copy, it would take a file that an
  // importer has only scanned for its exports for a circular import, and return an empty object.
  const { path } = this;
  this.path = `${path}/${generation}`;
  try {
    return require.call(this, id);
  } finally {
    this.path = path;
  }
}

/** Makes `require` return the copies of `owner`, or new ones. In a simulation, it then follows the running process. */
export function useCopiesOf(owner: object, query: string, areNew = false): void {
  Module.prototype.require = requireInProcess;
  queries.set(owner, query);
  switchTo(owner, areNew);
}

/** Returns the query for the ES modules that a CommonJS file of the running process loads. */
export function runningQuery(): string | undefined {
  return queries.get(simulation?.process ?? current);
}

function switchTo(owner: object, areNew = false): void {
  if (owner === current && !areNew) return;
  const cached = [...userFiles].filter((file) => file in cache);
  entries.set(current, Object.fromEntries(cached.map((file) => [file, cache[file]])));
  forgetCopies(cached);
  if (!areNew) Object.assign(cache, entries.get(owner));
  current = owner;
}

/** Makes the next `require` of these files evaluate them again. */
export function forgetCopies(files: Iterable<string>): void {
  generation++;
  for (const file of files) delete cache[file];
}

/** Makes `require` return the copy of an ES module that has this URL. It would otherwise ignore the query. */
export function requireCopy(url: string): void {
  const file = fileURLToPath(url);
  if (file in cache) return;
  let copy: unknown;
  const get = (): unknown => {
    copy ??= exportsOf(url);
    return copy;
  };
  const entry = Object.assign(new Module(file), { filename: file, loaded: true });
  cache[file] = Object.defineProperty(entry, 'exports', { get });
}

/** Only an import statement can name a query synchronously, so this evaluates a module that has one. */
function exportsOf(url: string): unknown {
  const evaluate = (source: string) => {
    const wrapper = new Module(`${fileURLToPath(import.meta.url)}.${wrapperCount++}.mjs`);
    Reflect.get(wrapper, '_compile').call(wrapper, source, wrapper.id, 'module');
    return wrapper.exports;
  };
  const from = `from ${JSON.stringify(url)};`;
  const { all } = evaluate(`export * as all ${from}`);
  if ('module.exports' in all) return all['module.exports'];
  // Node.js adds `__esModule` to the result if it has a default export.
  return 'default' in all ? evaluate(`export * ${from} export { default } ${from}`) : all;
}
