/**
 * Replaces members of Node.js for the duration of a simulation.
 *
 * Invariant: code that the real event loop has called, such as the progress bar, gets the real functions.
 */
import { syncBuiltinESMExports } from 'node:module';

// biome-ignore lint/suspicious/noExplicitAny: the replaced functions have many signatures.
export type AnyFunction = (...args: any[]) => any;

/** Runs instead of a function. `real` is the original, which is bound to the receiver `self`. */
// biome-ignore lint/suspicious/noExplicitAny: as above.
export type Around = (real: AnyFunction, args: any[], self: any) => unknown;

export class Replacements {
  readonly isVirtual: () => boolean;
  private readonly undos: (() => void)[] = [];

  constructor(isVirtual: () => boolean) {
    this.isVirtual = isVirtual;
  }

  define(owner: object, name: PropertyKey, descriptor: PropertyDescriptor): void {
    const own = Object.getOwnPropertyDescriptor(owner, name);
    this.undos.push(() =>
      own ? Object.defineProperty(owner, name, own) : Reflect.deleteProperty(owner, name),
    );
    const enumerable = own?.enumerable ?? false;
    Object.defineProperty(owner, name, { ...descriptor, configurable: true, enumerable });
  }

  set(owner: object, name: PropertyKey, value: unknown): void {
    this.define(owner, name, { value, writable: true });
  }

  /** Calls the setter of a property. */
  assign(owner: object, name: PropertyKey, value: unknown): void {
    const real: unknown = Reflect.get(owner, name);
    this.undos.push(() => Reflect.set(owner, name, real));
    Reflect.set(owner, name, value);
  }

  /** Replaces a property, which keeps its real value whenever `virtual` returns `null`. */
  value(owner: object, name: string, virtual: () => unknown): void {
    const real: unknown = Reflect.get(owner, name);
    this.define(owner, name, { get: () => (this.isVirtual() ? (virtual() ?? real) : real) });
  }

  /** Replaces the functions that this version of Node.js has. They keep their names and properties. */
  functions(owner: object, arounds: Readonly<Record<string, Around>>): void {
    for (const [name, around] of Object.entries(arounds)) {
      const original: unknown = Reflect.get(owner, name);
      if (typeof original !== 'function') continue;
      const apply = (real: AnyFunction, self: unknown, args: unknown[]): unknown =>
        this.isVirtual() ? around(real.bind(self), args, self) : real.apply(self, args);
      this.set(owner, name, new Proxy(original as AnyFunction, { apply }));
    }
  }

  /** Replaces several functions in the same way. */
  all(owner: object, names: readonly string[], around: Around): void {
    this.functions(owner, Object.fromEntries(names.map((name) => [name, around])));
  }

  /** Makes the named imports of built-in modules follow the replacements. */
  publish(): void {
    syncBuiltinESMExports();
  }

  restore(): void {
    for (const undo of this.undos.splice(0).reverse()) undo();
    this.publish();
  }
}
