/**
 * Stands in for `ava` while `load.ts` loads test files, and notes what they declare. AVA itself begins to run as soon
 * as a file that has declared a test awaits something.
 */
import test from 'ava';

/** A call such as `test.serial.skip(title, body)`. */
export interface Declaration {
  readonly modifiers: readonly string[];
  readonly given: readonly unknown[];
}

export const declarations: Declaration[] = [];

function noting(modifiers: readonly string[]): unknown {
  return new Proxy(() => {}, {
    apply: (_target, _this, given) => void declarations.push({ modifiers, given }),
    get: (_target, name: string) => (name === 'macro' ? test.macro : noting([...modifiers, name])),
  });
}

export default noting([]);
