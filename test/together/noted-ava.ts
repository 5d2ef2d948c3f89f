/**
 * A stand-in for the `ava` module that records test declarations while `load.ts` imports test
 * files. The real AVA would start its run as soon as a file awaits something after declaring a
 * test, before the other files are loaded.
 */
import test from 'ava';

/** A recorded call to AVA, such as `test.serial.skip(title, body)`. */
export interface Declaration {
  readonly modifiers: readonly string[];
  readonly given: readonly unknown[];
}

export const declarations: Declaration[] = [];

function createRecorder(modifiers: readonly string[]): unknown {
  return new Proxy(() => {}, {
    apply: (_target, _this, given) => void declarations.push({ modifiers, given }),
    get: (_target, name: string) =>
      name === 'macro' ? test.macro : createRecorder([...modifiers, name]),
  });
}

export default createRecorder([]);
