/**
 * The command type of scenario scripts, and parsers for its arguments. Nodes are written as `a`, as
 * `a,b` for several, or as `*` for all. Durations are written as `5ms`, `2s` or `1h`.
 */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import type { Scenario } from './scenario.ts';

/** A command's arguments of the form `name=value`. */
export type Options = Readonly<Record<string, string>>;

export interface Command {
  /** The argument synopsis that a usage error shows after the command's name. */
  readonly usage: string;
  /** The minimum and maximum number of positional arguments. */
  readonly words: readonly [min: number, max: number];
  /**
   * The accepted options. With `any`, the cluster or the network validates them.
   * @default none
   */
  readonly options?: readonly string[] | 'any';
  run(scenario: Scenario, words: readonly string[], options: Options): void;
}

/** The maximum for commands that take any number of arguments. */
export const MANY = Number.POSITIVE_INFINITY;

/** Separates options from positional arguments. */
export function splitOptions(parts: readonly string[]): { words: string[]; options: Options } {
  const words: string[] = [];
  const options: Record<string, string> = {};
  for (const part of parts) {
    const [, name, value] = /^([a-zA-Z]+)=(.+)$/.exec(part) ?? [];
    if (name === undefined || value === undefined) words.push(part);
    else options[name] = value;
  }
  return { words, options };
}

/** The output of a block or command that prints nothing. */
export const NO_OUTPUT = 'ok';

/** Parses a number or a boolean, and returns any other string unchanged. */
export function parseValue(text: string): unknown {
  if (text === 'true' || text === 'false') return text === 'true';
  const number = Number(text);
  return Number.isNaN(number) ? text : number;
}

/**
 * Parses `*` or a comma-separated list of node names.
 * @throws {Error} if a node does not exist
 */
export function parseNodes(scenario: Scenario, names: string): ActorAddress[] {
  if (names === '*') return [...scenario.world.nodes];
  return names.split(',').map((name) => scenario.node(name));
}

const MS_PER_UNIT: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000 };

/**
 * Parses a duration into milliseconds.
 * @throws {Error} if the text is not a duration
 */
export function parseMs(text: string): number {
  const [, count, unit] = /^(\d+(?:\.\d+)?)(ms|s|m|h)$/.exec(text) ?? [];
  if (count === undefined || unit === undefined) {
    throw new Error(`got ${text}, expected a time such as 5ms, 2s, 1h`);
  }
  return Number(count) * MS_PER_UNIT[unit]!;
}
