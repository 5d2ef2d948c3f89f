/**
 * Parses the settings of `ringlet bench --compare`. Every command loads this file, so it must not
 * import the benchmark's implementation.
 */
import { InvalidArgumentError } from 'commander';
import { NODE_COUNT_MAX } from '../../core/base/address.ts';
import { THREAD_COUNT_MAX } from '../../core/config/cluster-config.ts';
import { durabilities } from '../../core/config/durability.ts';
import type { Durability, Replication } from '../../index.ts';
import { integer, parseReplication } from '../../terminal/options.ts';

/** One setting of `--compare`. The cluster options supply the values that it omits. */
export interface ComparedSetting {
  readonly replication?: Replication;
  readonly nodes?: number;
  readonly threads?: number;
  readonly durability?: Durability;
}

const COMPARED_COUNT_MAX = 16;

const parsers = new Map<string, (text: string) => unknown>([
  ['replication', parseQuorums],
  ['nodes', integer(1, NODE_COUNT_MAX)],
  ['threads', integer(0, THREAD_COUNT_MAX)],
  ['durability', parseDurability],
]);

/**
 * Parses settings such as `3,1,1 3,2,2`, `nodes=3 nodes=9` or `3,1,1,durability=normal`. The forms
 * `3/1/1; 3/2/2` and `3, 1, 1, 3, 2, 2` are accepted too.
 */
export function parseComparison(
  text: string,
  earlier: readonly ComparedSetting[] = [],
): readonly ComparedSetting[] {
  const words = text
    .replace(/\s*[,/]\s*/g, ',')
    .replace(/(?<![=\d])(\d+,\d+,\d+),(?![a-z])/gi, '$1 ')
    .split(/[\s;]+/)
    .filter((word) => word !== '');
  if (words.length === 0) {
    throw new InvalidArgumentError(
      'Expected settings, such as "3,1,1 3,2,2" or "nodes=3 nodes=9".',
    );
  }
  const settings = [...earlier];
  for (const word of words) {
    const setting = parseSetting(word);
    if (settings.some((other) => settingText(other) === settingText(setting))) {
      throw new InvalidArgumentError(`The setting ${word} is given twice.`);
    }
    settings.push(setting);
  }
  if (settings.length > COMPARED_COUNT_MAX) {
    throw new InvalidArgumentError(`Expected at most ${COMPARED_COUNT_MAX} settings.`);
  }
  return settings;
}

function parseSetting(word: string): ComparedSetting {
  const setting: Record<string, unknown> = {};
  // A comma separates the parts of a setting, except within `N,R,W` and `N,R,W,local`.
  for (const part of word.split(
    /,(?!local\b)(?=[a-z])|(?<=(?:nodes|threads|durability)=[^,]*),/i,
  )) {
    const [, name = 'replication', value = ''] = /^(?:([^=]*)=)?(.*)$/.exec(part)!;
    const parse = parsers.get(name);
    if (parse === undefined || (!part.includes('=') && !/^\d/.test(part))) {
      throw new InvalidArgumentError(
        `Cannot compare ${word}. A setting consists of N,R,W, nodes=COUNT, threads=COUNT or durability=MODE, joined by commas.`,
      );
    }
    if (name in setting) {
      throw new InvalidArgumentError(`${word} sets ${name} twice. Separate settings with spaces.`);
    }
    try {
      setting[name] = parse(value);
    } catch (error) {
      throw new InvalidArgumentError(`Cannot compare ${word}. ${(error as Error).message}`);
    }
  }
  return setting;
}

function parseQuorums(text: string): Replication {
  const replication = parseReplication(text);
  const { n, r, w } = replication;
  const problem = r > n ? `R=${r} > N=${n}` : w > n ? `W=${w} > N=${n}` : null;
  if (problem === null) return replication;
  throw new InvalidArgumentError(`It has ${problem}, but a quorum cannot exceed N.`);
}

function parseDurability(text: string): Durability {
  const durability = durabilities.find((name) => name === text);
  if (durability !== undefined) return durability;
  throw new InvalidArgumentError(`Expected one of ${durabilities.join(', ')}.`);
}

/** Returns the parts of a setting that need a cluster of their own, such as `nodes=3`. */
export function clusterPartsOf({ nodes, threads, durability }: ComparedSetting): string[] {
  return Object.entries({ nodes, threads, durability })
    .filter(([, value]) => value !== undefined)
    .map((pair) => pair.join('='));
}

/** Formats a setting in the syntax of `--compare`. */
export function settingText(setting: ComparedSetting): string {
  const { replication } = setting;
  const quorums = replication === undefined ? [] : [replication.n, replication.r, replication.w];
  return [...quorums, ...(replication?.local ? ['local'] : []), ...clusterPartsOf(setting)].join(
    ',',
  );
}
