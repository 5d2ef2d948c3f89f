/**
 * Splits the argument of `ringlet bench --compare` into flags and values. Each value goes to the
 * parser of its flag, so a new flag can be compared without a change here.
 */
import { isAbsolute, relative } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { InvalidArgumentError, type Option } from 'commander';
import type { ComparedSetting, OptionName } from '../benchmarking/options/arguments.ts';
import { DEFAULT_SETTING } from '../benchmarking/options/compared-settings.ts';
import { intendedName } from '../core/base/suggestion.ts';
import { messageOf } from '../core/errors.ts';

const COMPARED_COUNT_MAX = 16;

const EXAMPLES = '"3,1,1 3,2,2" or "api=bucket api=map"';

/** The options that describe the comparison as a whole. */
const commonNames: ReadonlySet<string> = new Set<OptionName>([
  ...(['compare', 'against', 'duration', 'warmup', 'at', 'timeline'] as const),
  ...(['slo', 'maxErrors', 'maxStale', 'baseline', 'saveBaseline', 'threshold'] as const),
  ...(['failOnInconclusive', 'data', 'load', 'loadOnly', 'seed', 'out', 'json'] as const),
  ...(['counts', 'accept', 'executions', 'requests', 'speed', 'columns', 'simulated'] as const),
]);

const aliases = new Map([
  ['rate', 'target'],
  ['sloppy', 'no-strict'],
]);

/** A flag within a setting. */
interface Part {
  readonly option: Option;
  /** The text before the value, such as `nodes=`. */
  readonly prefix: string;
  value: string;
  /** True if the name turns a switch off, as `no-cache` does. */
  readonly isNegated?: boolean;
}

/**
 * Parses settings such as `3,1,1 3,2,2`, `cache no-cache` or `api=map,clients=8`. The forms
 * `3/1/1; 3/2/2` and `3, 1, 1, 3, 2, 2` are accepted too.
 * @param options The options of the command.
 */
export function parseComparison(
  options: readonly Option[],
  text: string,
  earlier: readonly ComparedSetting[] = [],
): readonly ComparedSetting[] {
  const words = text
    // A slash is a separator, except in a property or in the path of a file.
    .replace(
      /(\b(?:[pP]|property|properties|workload)=[^\s,;]*)|\s*[,/]\s*/g,
      (_, kept) => kept ?? ',',
    )
    .replace(/(?<![^\s,;])(\d+,\d+,\d+),(?![a-z-])/gi, '$1 ')
    .split(/[\s;]+/)
    .filter((word) => word !== '');
  if (words.length === 0) throw new InvalidArgumentError(`Expected settings, such as ${EXAMPLES}.`);
  const settings = [...earlier];
  for (const word of words) {
    const setting = parseSetting(options, word);
    if (settings.some((other) => isDeepStrictEqual({ ...other, texts: setting.texts }, setting))) {
      throw new InvalidArgumentError(`The setting ${word} is given twice.`);
    }
    if (settings.push(setting) > COMPARED_COUNT_MAX) {
      throw new InvalidArgumentError(`Expected at most ${COMPARED_COUNT_MAX} settings.`);
    }
  }
  return settings;
}

function parseSetting(options: readonly Option[], word: string): ComparedSetting {
  try {
    const setting = settingOf(word === DEFAULT_SETTING ? [] : partsOf(options, word));
    checkQuorums(setting);
    return setting;
  } catch (error) {
    const [, name, list] = /^(?!replication)([\w-]+)=(\w+(?:,\d\w*)+)/.exec(word) ?? [];
    const settings = list?.split(',').map((value) => `${name}=${value}`) ?? [];
    // Only three further numbers can be N,R,W. In other lists, an error about quorums would mislead.
    const reasons = [0, 4].includes(settings.length) ? [messageOf(error)] : [];
    if (name) reasons.push(`To compare several values, write "${settings.join(' ')}".`);
    throw new InvalidArgumentError(`Cannot compare ${word}. ${reasons.join(' ')}`);
  }
}

/** Splits a setting at its commas, except at those within a value. */
function partsOf(options: readonly Option[], word: string): Part[] {
  const parts: Part[] = [];
  for (const token of word.split(',')) {
    const last = parts.at(-1);
    const part = partOf(options, token);
    if (last !== undefined && continues(last, token, part !== null)) last.value += `,${token}`;
    else if (part !== null) parts.push(part);
    else throw unknownFlagError(options, token);
  }
  return parts;
}

/** Returns true if a token belongs to the value of the preceding flag, which is then a list. */
function continues({ option, value }: Part, token: string, isFlag: boolean): boolean {
  switch (option.attributeName()) {
    case 'replication':
      return /^(\d+|local)$/.test(token);
    case 'zones':
      return !isFlag && !token.includes('=') && !/^\d+$/.test(value);
    case 'zoneLatency':
      return !isFlag;
    default:
      return false;
  }
}

/** Recognizes `NAME=VALUE`, a switch, one of a flag's choices such as `map`, and the N of `N,R,W`. */
function partOf(options: readonly Option[], token: string): Part | null {
  const [, written = '', value] = /^-{0,2}([^=]*)(?:=(.*))?$/.exec(token)!;
  const name = aliases.get(written) ?? written;
  const prefix = value === undefined ? written : `${written}=`;
  const positive = (text: string) => text.replace(/^no-/, '');
  for (const option of options) {
    if (value === '') break;
    if (!option.required) {
      if (positive(option.name()) !== positive(name)) continue;
      return { option, prefix, value: value ?? '', isNegated: name !== positive(name) };
    }
    if (value !== undefined) {
      if (option.name() === name || option.short === `-${name}`) return { option, prefix, value };
    } else if (
      option.name() === 'replication' ? /^\d+$/.test(token) : option.argChoices?.includes(token)
    ) {
      return { option, prefix: '', value: token };
    }
  }
  return null;
}

function unknownFlagError(options: readonly Option[], token: string): Error {
  const flag = `--${token.replace(/^-+|=.*/g, '')}`;
  const flags = options.map(({ long }) => long!);
  const intended = flag === '--' ? null : intendedName(flag, flags);
  if (intended === flag) return new Error(`Give ${flag} a value, as in ${flag.slice(2)}=VALUE.`);
  const hint = intended === null ? '' : ` Did you mean ${intended.slice(2)}?`;
  return new Error(
    `A setting consists of N,R,W or of flags in the form NAME=VALUE, joined by commas, as in ${EXAMPLES}.${hint}`,
  );
}

function settingOf(parts: readonly Part[]): ComparedSetting {
  const values: Record<string, unknown> = {};
  const texts: Record<string, string> = {};
  for (const part of parts) {
    const { option, prefix } = part;
    const name = option.attributeName();
    if (commonNames.has(name))
      throw new Error(`${option.long} applies to all sides, so pass it outside --compare.`);
    if (name === 'workload') part.value = modulePathOf(part.value);
    if (name in values && !Array.isArray(option.defaultValue)) {
      throw new Error(`It sets ${option.name()} twice. Separate settings with spaces.`);
    }
    values[name] = parseValue(part, values[name]);
    texts[name] = `${name in texts ? `${texts[name]},` : ''}${prefix}${part.value}`;
  }
  return { ...values, texts };
}

/** Makes the path of a module relative, because it appears in reports and in baselines that other machines read. */
function modulePathOf(file: string): string {
  if (!file.includes('.'))
    throw new Error(
      'Expected the file of a workload module. To compare YCSB workloads, write "P=workloada P=workloadb".',
    );
  return isAbsolute(file) ? relative('.', file) : file;
}

function parseValue({ option, value, isNegated }: Part, previous: unknown): unknown {
  if (option.required) return option.parseArg ? option.parseArg(value, previous) : value;
  if (['', 'true', 'on'].includes(value)) return !isNegated;
  if (['false', 'off'].includes(value)) return isNegated;
  throw new Error('Expected true, false, on or off.');
}

function checkQuorums({ replication }: ComparedSetting): void {
  if (replication === undefined) return;
  const { n, r, w } = replication;
  const problem = r > n ? `R=${r} > N=${n}` : w > n ? `W=${w} > N=${n}` : null;
  if (problem !== null) throw new Error(`It has ${problem}, but a quorum cannot exceed N.`);
}
