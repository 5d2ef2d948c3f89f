/**
 * Gives each simulated process its own copies of the user's CommonJS files. Node.js caches these by their paths, so
 * a query does not renew them. The entries of the running process are put into that cache before each `require`.
 */
import Module, { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { simulation } from '../simulation/current.ts';

const { cache } = createRequire(import.meta.url);

export class CommonJsCopies {
  private readonly urls: ReadonlySet<string>;
  private readonly entries = new WeakMap<
    object,
    (readonly [string, NodeJS.Module | undefined])[]
  >();
  private owner: object = simulation?.process ?? this;
  private original: NodeJS.Module['require'] | null = null;

  /** @param urls The URLs of the user's files, to which more may be added. */
  constructor(urls: ReadonlySet<string>) {
    this.urls = urls;
  }

  /** Makes `require` return the copies of `owner`. From then on, it follows the running process of a simulation. */
  use(owner: object): void {
    if (simulation !== null && this.original === null) {
      const { require } = Module.prototype;
      const follow = (): void => this.use(simulation?.process ?? this.owner);
      this.original = require;
      Module.prototype.require = function (id) {
        follow();
        return require.call(this, id);
      };
    }
    if (owner === this.owner) return;
    this.entries.set(this.owner, this.takeAll());
    for (const [file, module] of this.entries.get(owner) ?? []) if (module) cache[file] = module;
    this.owner = owner;
  }

  close(): void {
    if (this.original !== null) Module.prototype.require = this.original;
    this.takeAll();
  }

  private takeAll(): (readonly [string, NodeJS.Module | undefined])[] {
    return [...this.urls].map((url) => {
      const file = fileURLToPath(url);
      const module = cache[file];
      delete cache[file];
      return [file, module];
    });
  }
}
