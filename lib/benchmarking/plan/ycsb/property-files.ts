/** Reads the YCSB workloads of `-P`, and merges their properties with those of `-p`. */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { shorten } from '../../../core/base/check.ts';
import { quote } from '../../../core/errors.ts';
import { InputError } from '../../../terminal/exit.ts';
import { readText, type TextFormat } from '../../../terminal/input/text-input.ts';
import type { Output } from '../../../terminal/output.ts';
import { type Properties, parseOverride, parseProperties } from './properties.ts';
import { separateForeign } from './settings.ts';
import { standardWorkloads } from './standard-workloads.ts';

interface SourcedProperties {
  readonly properties: Properties;
  /** The path of the property file, or {@link BUILT_IN}. */
  readonly source: string;
}

const BUILT_IN = 'built-in';

export interface GivenProperties {
  readonly all: Properties;
  /** The properties that the user has set, which excludes those of the built-in workloads. */
  readonly chosen: Properties;
  readonly hasFiles: boolean;
  /** The origins of the workloads (file paths or `built-in`) joined by `+`, or `null` without any. */
  readonly source: string | null;
}

/** @throws {InputError} if a file cannot be read or has no workload properties */
export async function readProperties(
  names: readonly string[],
  overrides: readonly string[],
  output: Output,
): Promise<GivenProperties> {
  const sourced = await Promise.all(names.map((name) => readWorkload(name, output)));
  // Some property files contain only the settings of a database binding. The input is therefore
  // rejected only if none of the files has a workload property.
  if (sourced.length > 0 && sourced.every(({ properties }) => properties.size === 0)) {
    throw new InputError(
      `No workload properties were found in ${names.join(', ')}. Pass a YCSB property file to -P, or one of the built-in workloads, workloada to workloadf.`,
    );
  }
  const files = sourced.filter(({ source }) => source !== BUILT_IN);
  return {
    all: mergeProperties(sourced, overrides),
    chosen: mergeProperties(files, overrides),
    hasFiles: files.length > 0,
    source: sourced.map(({ source }) => source).join('+') || null,
  };
}

/**
 * Merges properties. Later files override earlier ones, and `overrides` takes precedence over all
 * files.
 */
function mergeProperties(
  sourced: readonly SourcedProperties[],
  overrides: readonly string[],
): Properties {
  return new Map([
    ...sourced.flatMap(({ properties }) => [...properties]),
    ...overrides.map(parseOverride),
  ]);
}

const FORM: TextFormat = {
  what: 'the workload file',
  advice: 'Pass a YCSB property file in plain text.',
  lineBytesMax: 2 ** 20,
};

const WORKLOAD_BYTES_MAX = 2 ** 20;

/** The maximum number of ignored properties that a warning names. The rest are only counted. */
const NAMES_LISTED = 10;

/** Reads a workload. A file takes precedence over a built-in workload of the same name. */
async function readWorkload(name: string, output: Output): Promise<SourcedProperties> {
  const standard = standardWorkloads.get(name);
  if (!existsSync(name)) {
    if (standard !== undefined) return { properties: standard, source: BUILT_IN };
    throw new InputError(
      `Cannot read the workload file ${quote(name)}: it was not found. Pass -P the path of a YCSB property file, or one of the built-in workloads: ${[...standardWorkloads.keys()].join(', ')}.`,
    );
  }
  const text = await readText(name, FORM, WORKLOAD_BYTES_MAX);
  const { own, foreign } = separateForeign(parseProperties(text, name));
  if (foreign.length > 0) {
    const more = foreign.length > NAMES_LISTED ? ` and ${foreign.length - NAMES_LISTED} more` : '';
    const names = foreign
      .slice(0, NAMES_LISTED)
      .map((name) => shorten(name))
      .join(', ');
    output.remark(
      `${name}: ignoring properties that are not part of the YCSB core workload: ${names}${more}`,
    );
  }
  return { properties: own, source: resolve(name) };
}
