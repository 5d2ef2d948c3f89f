/**
 * The functions of Node.js that compute or read files on its thread pool. They take no virtual time, and their
 * results arrive in the order of the calls, whichever finishes first.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import crypto from 'node:crypto';
import fs from 'node:fs';
import zlib from 'node:zlib';
import type { VirtualLoop } from '../virtual-loop.ts';
import type { AnyFunction, Around, Replacements } from './replacements.ts';

/** The asynchronous functions of `node:fs` that read, or that write to an open file such as a log. */
export const FILE_FUNCTIONS = [
  ...['access', 'exists', 'stat', 'lstat', 'fstat', 'statfs', 'readdir', 'readlink', 'realpath'],
  ...['open', 'read', 'readv', 'readFile', 'close'],
  ...['write', 'writev', 'fsync', 'fdatasync'],
];

const KEY_FUNCTIONS = [
  ...['scrypt', 'pbkdf2', 'hkdf', 'argon2', 'sign', 'verify', 'diffieHellman'],
  ...[
    'generateKey',
    'generateKeyPair',
    'generatePrime',
    'checkPrime',
    'encapsulate',
    'decapsulate',
  ],
];

const COMPRESSORS = [
  'Gzip',
  'BrotliCompress',
  'BrotliDecompress',
  'ZstdCompress',
  'ZstdDecompress',
];

/** Some of these functions call others, whose results they need in order to finish. */
const nesting = new AsyncLocalStorage<true>();

export function replacePool(replacements: Replacements, loop: VirtualLoop): void {
  const outermost =
    (around: Around): Around =>
    (real, args, self) =>
      nesting.getStore()
        ? real(...args)
        : around((...given) => nesting.run(true, real, ...given), args, self);
  const withPromise = outermost((real, args) => loop.inOrder(real(...args)));
  const withCallback = outermost((real, args) => {
    const callback = args.at(-1);
    if (typeof callback !== 'function') return real(...args);
    const { promise, resolve } = Promise.withResolvers<unknown[]>();
    real(...args.slice(0, -1), (...results: unknown[]) => resolve(results));
    void loop.inOrder(promise).then((results) => process.nextTick(callback, ...results));
  });
  const subtle = Object.getPrototypeOf(crypto.subtle);
  const methods = Object.getOwnPropertyNames(subtle).filter((name) => name !== 'constructor');
  replacements.all(subtle, methods, withPromise);
  replacements.all(crypto, KEY_FUNCTIONS, withCallback);
  replacements.all(fs, FILE_FUNCTIONS, withCallback);
  replacements.all(fs.promises, FILE_FUNCTIONS, withPromise);
  replacements.functions(fs.promises, {
    async open(real, args) {
      const handle: object = await real(...args);
      for (const name of FILE_FUNCTIONS.filter((one) => one in handle)) {
        const method: AnyFunction = Reflect.get(handle, name).bind(handle);
        const value: AnyFunction = (...given) =>
          replacements.isVirtual() ? withPromise(method, given, handle) : method(...given);
        Reflect.set(handle, name, value);
      }
      return handle;
    },
  });
  replaceCompression(replacements);
}

/** Streams and callbacks of `node:zlib` share a native handle, which can also work synchronously. */
function replaceCompression(replacements: Replacements): void {
  const callbacks = new WeakMap<object, AnyFunction>();
  for (const name of COMPRESSORS) {
    const stream = Reflect.get(zlib, `create${name}`)();
    const prototype = Object.getPrototypeOf(stream._handle);
    stream.close();
    replacements.functions(prototype, {
      init(real, args, handle) {
        callbacks.set(
          handle,
          args.find((one) => typeof one === 'function'),
        );
        return real(...args);
      },
      write(real, args, handle) {
        if (!callbacks.has(handle)) return real(...args);
        handle.writeSync(...args);
        process.nextTick(() => callbacks.get(handle)!.call(handle));
      },
    });
  }
}
