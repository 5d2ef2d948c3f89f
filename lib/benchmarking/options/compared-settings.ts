/**
 * The settings of `ringlet bench --compare`. Every command loads this file, so it must not import the
 * benchmark's implementation.
 */
import type { BenchArguments, ComparedSetting, OptionName } from './arguments.ts';

/** The name of the setting that changes nothing. */
export const DEFAULT_SETTING = 'default';

/** These options come first, in this order, because baselines and data directories store the text. */
const LEADING_NAMES: readonly OptionName[] = ['replication', 'nodes', 'threads', 'durability'];

/** Returns the options with which a side runs. As on the command line, `-P` and `-p` accumulate. */
export function sideArguments(
  given: BenchArguments,
  { texts: _, ...own }: ComparedSetting,
): BenchArguments {
  return {
    ...given,
    ...own,
    properties: [...given.properties, ...(own.properties ?? [])],
    property: [...given.property, ...(own.property ?? [])],
  };
}

/** Returns true if a setting of `--compare` sets one of the options. */
export function varies(
  { compared }: { readonly compared: readonly ComparedSetting[] },
  ...names: OptionName[]
): boolean {
  return compared.some((setting) => names.some((name) => setting[name] !== undefined));
}

/** Returns the parts of a setting other than N, R and W, such as `nodes=3`. */
export function namedPartsOf({ texts, ...own }: ComparedSetting): string[] {
  return [...new Set([...LEADING_NAMES, ...(Object.keys(own) as OptionName[])])]
    .filter((name) => name !== 'replication' && own[name] !== undefined)
    .map((name) => texts?.[name] ?? `${name}=${own[name]}`);
}

/** Formats a setting in the syntax of `--compare`. */
export function settingText(setting: ComparedSetting): string {
  const { replication } = setting;
  const quorums = replication === undefined ? [] : [replication.n, replication.r, replication.w];
  const parts = [...quorums, ...(replication?.local ? ['local'] : []), ...namedPartsOf(setting)];
  return parts.join(',') || DEFAULT_SETTING;
}
