/**
 * The commands with which a script asserts the state of its cluster. Unlike expected output, an
 * assertion still fails after `--rewrite`.
 */
import type { Scenario } from './scenario.ts';
import { type Command, MANY, NO_OUTPUT } from './scenario-words.ts';

/** The virtual time that `until` waits at most. */
const WAIT_MS_MAX = 60_000;

export const assertionCommands: Readonly<Record<string, Command>> = {
  expect: {
    usage: 'KEY = VALUE|(deleted)|(nothing) …',
    words: [3, MANY],
    run: (scenario, [key, sign, ...values]) => {
      if (sign !== '=') throw new Error('usage: expect KEY = VALUE …');
      scenario.expectValues(key!, values);
    },
  },
  reached: {
    usage: 'PROBE; asserts that this `sometimes` probe has fired since it was last asserted',
    words: [1, MANY],
    run: (scenario, words) => assertReached(scenario, words.join(' ')),
  },
  until: {
    usage: 'PROBE; advances the clock until this probe next fires',
    words: [1, MANY],
    run: (scenario, words) => {
      const { world, probe } = scenario;
      const id = words.join(' ');
      probe.reached.delete(id);
      world.runUntil(world.nowMs + WAIT_MS_MAX, () => probe.reached.has(id));
      assertReached(scenario, id);
    },
  },
};

function assertReached(scenario: Scenario, id: string): void {
  const { reached } = scenario.probe;
  if (!reached.delete(id)) {
    const others = [...reached].sort().map((other) => `\n  ${other}`);
    throw new Error(
      `the script has not reached "${id}", or no probe has this ID. It has reached:${others.join('') || ' nothing'}`,
    );
  }
  scenario.hasAssertedCase = true;
}

/**
 * Checks `COMMAND => TEXT`: a line of the command's output must contain the words of the text.
 * `COMMAND => ok` asserts that the command prints nothing.
 */
export function assertPrinted(scenario: Scenario, output: readonly string[], text: string): void {
  const lines = output.length === 0 ? [NO_OUTPUT] : output;
  if (!lines.some((line) => spaced(line).includes(spaced(text)))) {
    throw new Error(`expected \`${text}\`, but the command printed:\n${lines.join('\n')}`);
  }
  scenario.hasAssertedCase = true;
}

/** Puts exactly one space around each word, so that a search matches only entire words. */
function spaced(text: string): string {
  return ` ${text} `.replace(/[\s,]+/g, ' ');
}
