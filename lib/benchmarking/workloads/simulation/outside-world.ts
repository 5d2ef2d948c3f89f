/**
 * Makes the functions of a module's state run outside its instances, as a real mail server or payment provider does.
 * Their timers then survive a kill of the caller, and their results reach it only while it runs.
 *
 * Invariant: only functions are replaced, so the data of the state keeps its identity.
 */
import { AsyncResource } from 'node:async_hooks';
import { isMap, isPromise, isSet } from 'node:util/types';
import type { VirtualLoop } from '../../../simulator/real-host/virtual-loop.ts';
import type { VirtualProcess } from '../../../simulator/real-host/virtual-process.ts';
import { InstanceProcess, isOfApi } from './instance-process.ts';

type AnyFunction = (...args: unknown[]) => unknown;

/** The depth to which the members of the state are searched for functions. */
const DEPTH_MAX = 6;

/** The depth to which the fields of a cluster lead to the objects that its maps, watches and adapters share. */
const SHARED_DEPTH_MAX = 3;

const isNative = (method: AnyFunction): boolean =>
  Function.prototype.toString.call(method).endsWith('{ [native code] }');

const fieldsOf = (value: object): unknown[] =>
  Object.values(Object.getOwnPropertyDescriptors(value)).map((field) => field.value);

export class OutsideWorld {
  private readonly loop: VirtualLoop;
  private readonly process: VirtualProcess;
  private readonly visited = new Set<object>();
  /** A listener must stay the same function, so that it can be removed again. */
  private readonly callbacks = new WeakMap<InstanceProcess, WeakMap<AnyFunction, AnyFunction>>();

  constructor(loop: VirtualLoop, process: VirtualProcess, cluster: object) {
    this.loop = loop;
    this.process = process;
    // The fields of an object in the state can lead into Ringlet, whose own functions must not be replaced.
    for (let depth = 0, level: unknown[] = [cluster, loop]; depth <= SHARED_DEPTH_MAX; depth++) {
      level = level.flatMap((one) => (this.isNew(one) ? fieldsOf(one) : []));
    }
  }

  /** Returns true once for each object that may have functions of the module. */
  private isNew(value: unknown): value is object {
    if (typeof value !== 'object' || value === null || this.visited.has(value)) return false;
    this.visited.add(value);
    return !ArrayBuffer.isView(value) && !(value instanceof AsyncResource);
  }

  /** Replaces the functions and methods in a value. It returns the value, or its replacement if it is a function. */
  adopt(value: unknown, depth = 0): unknown {
    if (typeof value === 'function') {
      const apply = (method: AnyFunction, self: unknown, args: unknown[]) =>
        this.call(method, self, args);
      return new Proxy(value as AnyFunction, { apply });
    }
    if (depth > DEPTH_MAX || !this.isNew(value) || isOfApi(value)) return value;
    if (isSet(value)) for (const member of value) this.adopt(member, depth + 1);
    if (isMap(value))
      for (const [key, member] of value) value.set(key, this.adopt(member, depth + 1));
    // An emitter finds its listeners by their identity.
    const names = new Set<string>(['constructor', '_events']);
    for (let owner = value; owner !== null; owner = Object.getPrototypeOf(owner)) {
      // Built-in classes, such as arrays and maps, have no timers.
      if (
        owner !== value &&
        Object.hasOwn(owner, 'constructor') &&
        isNative(owner.constructor as AnyFunction)
      )
        break;
      for (const [name, member] of Object.entries(Object.getOwnPropertyDescriptors(owner))) {
        if (names.has(name)) continue;
        names.add(name);
        const adopted = this.adopt(member.value, depth + 1);
        if (typeof adopted === 'function')
          Reflect.defineProperty(value, name, { ...member, value: adopted });
      }
    }
    return value;
  }

  private call(method: AnyFunction, self: unknown, args: unknown[]): unknown {
    const { loop } = this;
    const caller = InstanceProcess.running();
    if (caller === undefined) return method.apply(self, args);
    const given = args.map((one) =>
      typeof one === 'function' ? this.callbackOf(caller, one as AnyFunction) : one,
    );
    const result = loop.scope.run(this.process, () => method.apply(self, given));
    if (!isPromise(result)) return result;
    return result.finally(() => new Promise<void>((resolve) => loop.schedule(0, resolve, caller)));
  }

  /** A callback runs in the instance that has passed it. The outside world stops waiting for it if that is killed. */
  private callbackOf(caller: InstanceProcess, callback: AnyFunction): AnyFunction {
    const own = this.callbacks.get(caller) ?? new WeakMap<AnyFunction, AnyFunction>();
    this.callbacks.set(caller, own);
    const apply = (_: AnyFunction, self: unknown, args: unknown[]): unknown => {
      if (caller.state === 'killed') return undefined;
      const result = this.loop.scope.run(caller, () => callback.apply(self, args));
      if (!isPromise(result)) return result;
      return new Promise((resolve, reject) => {
        const release = caller.hold(() => resolve(undefined));
        void result.then(resolve, reject).then(release);
      });
    };
    if (!own.has(callback)) own.set(callback, new Proxy(callback, { apply }));
    return own.get(callback)!;
  }
}
