/** Makes the random numbers of Node.js follow a seed. The real function runs first, to check the arguments. */
import crypto from 'node:crypto';
import type { Prng } from '../../../core/base/prng.ts';
import type { AnyFunction, Around, Replacements } from './replacements.ts';

export function replaceRandomness(replacements: Replacements, random: Prng): void {
  const { randomFillSync: checkFill } = crypto;
  const checked =
    (virtual: AnyFunction): Around =>
    (real, args) => {
      real(...args);
      return virtual(...args);
    };
  /** These functions return their result, unless their last argument is a callback. */
  const orCallback =
    (around: Around): Around =>
    (real, args, self) => {
      if (typeof args.at(-1) !== 'function') return around(real, args, self);
      process.nextTick(args.at(-1), null, around(real, args.slice(0, -1), self));
    };
  const randomUUID = (): string =>
    'xxxxxxxx-xxxx-4xxx-yxxx-xxxxxxxxxxxx'.replace(/[xy]/g, (digit) =>
      (digit === 'x' ? random.int(16) : 8 + random.int(4)).toString(16),
    );
  const fill = checked((target: ArrayBufferView | ArrayBuffer, offset = 0, size?: number) => {
    const view: ArrayBufferView = ArrayBuffer.isView(target) ? target : new Uint8Array(target);
    // The offset and the size count elements.
    const width: number = Reflect.get(view, 'BYTES_PER_ELEMENT') ?? 1;
    const bytes = new Uint8Array(view.buffer, view.byteOffset, view.byteLength);
    fillBytes(random, bytes.subarray(width * offset, size && width * (offset + size)));
    return target;
  });
  replacements.functions(Math, { random: () => random.float() });
  replacements.functions(crypto, {
    randomUUID: checked(randomUUID),
    randomUUIDv7: checked(() => {
      const time = Date.now().toString(16).padStart(12, '0');
      return `${time.slice(0, 8)}-${time.slice(8)}-7${randomUUID().slice(15)}`;
    }),
    randomFillSync: fill,
    randomFill: (real, args, self) =>
      typeof args.at(-1) === 'function' ? orCallback(fill)(checkFill, args, self) : real(...args),
    randomBytes: orCallback((real, args) => fillBytes(random, real(...args))),
    randomInt: orCallback(
      checked((first: number, second?: number) => {
        const [min, max] = second === undefined ? [0, first] : [first, second];
        return min + Math.floor(random.float() * (max - min));
      }),
    ),
  });
  replacements.functions(globalThis.crypto, {
    getRandomValues: (real, args) => fillBytes(random, real(...args)),
    randomUUID: checked(randomUUID),
  });
}

export function fillBytes<View extends ArrayBufferView>(random: Prng, view: View): View {
  const bytes = new Uint8Array(view.buffer, view.byteOffset, view.byteLength);
  for (let index = 0; index < bytes.length; index++) bytes[index] = random.int(256);
  return view;
}
