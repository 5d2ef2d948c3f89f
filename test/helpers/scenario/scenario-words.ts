/**
 * What a command of a scenario script is, and how its words are read. Nodes have names: `a`, `a,b`
 * for several, `*` for all. Times are written as `5ms`, `2s`, `1h`.
 */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import type { Scenario } from './scenario.ts';

/** The words of a command that have the form `name=value`. */
export type Options = Readonly<Record<string, string>>;

export interface Command {
  /** The words after the name, as the error message for a wrong use shows them. */
  readonly usage: string;
  /** The fewest and the most words that it takes, options left out. */
  readonly words: readonly [min: number, max: number];
  /**
   * Options that it takes. Those of `any` are checked by the cluster or the network.
   *
   * @default none
   */
  readonly options?: readonly string[] | 'any';
  run(scenario: Scenario, words: readonly string[], options: Options): void;
}

/** For commands that take any number of words. */
export const MANY = Number.POSITIVE_INFINITY;

/** Separates options from other words. */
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

/** A number, `true`, `false`, or the text itself. */
export function parseValue(text: string): unknown {
  if (text === 'true' || text === 'false') return text === 'true';
  const number = Number(text);
  return Number.isNaN(number) ? text : number;
}

/** @throws {Error} if there is no such node */
export function parseNodes(scenario: Scenario, names: string): ActorAddress[] {
  if (names === '*') return [...scenario.world.nodes];
  return names.split(',').map((name) => scenario.node(name));
}

const MS_PER_UNIT: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000 };

/** @throws {Error} if the text is not a time */
export function parseMs(text: string): number {
  const [, count, unit] = /^(\d+(?:\.\d+)?)(ms|s|m|h)$/.exec(text) ?? [];
  if (count === undefined || unit === undefined) {
    throw new Error(`got ${text}, expected a time such as 5ms, 2s, 1h`);
  }
  return Number(count) * MS_PER_UNIT[unit]!;
}
