/** Lets a test interrupt this process between two changes to a directory. */
import fs from 'node:fs';

export const STEP_CALLS = ['renameSync', 'rmSync', 'mkdirSync', 'fsyncSync'] as const;

type Call = (typeof STEP_CALLS)[number];

/** Calls `onStep` before each of these calls of `node:fs`, until the result is disposed. */
export function beforeFileSteps(calls: readonly Call[], onStep: (call: Call) => void): Disposable {
  const originals = Object.fromEntries(calls.map((call) => [call, fs[call]]));
  for (const call of calls) {
    const wrapper = (...args: unknown[]) => {
      onStep(call);
      return Reflect.apply(originals[call]!, fs, args);
    };
    Object.assign(fs, { [call]: wrapper });
  }
  return { [Symbol.dispose]: () => void Object.assign(fs, originals) };
}
