/**
 * The parts of an export that are not keys: the index definitions of a map, and the first and last
 * line of a full export.
 *
 * Invariant: only a full export has lines without a key. Programs that read a plain export may
 * assume that every line is a key, so index definitions are fields of a map's first line.
 */

import { checkInteger, invalidOption, readOptions, show } from '../core/base/check.ts';
import { json } from '../core/base/json.ts';
import { RingletError } from '../core/errors.ts';
import {
  checkIndexes,
  type IndexOptions,
  optionsOfIndexes,
} from '../maps/contract/format/index-options.ts';
import { indexLevelOf, type WantedIndex } from '../maps/contract/format/map-index.ts';

/**
 * The newest version of the format. Raise it if an earlier release would misread a full export. The version
 * of an export is 1 plus its `IndexLevel`.
 */
const EXPORT_FORMAT = 3;

export const JSON_CODEC: string = json().name;

/** The first or last line of a full export. `lineCount` counts the lines between the two. */
export type BoundaryLine =
  | { readonly kind: 'begin' }
  | { readonly kind: 'end'; readonly lineCount: number };

/** The index definitions of a map that has no items. */
export interface IndexesLine {
  readonly kind: 'indexes';
  readonly name: string;
  readonly indexes: readonly WantedIndex[];
}

export interface IndexMembers {
  readonly indexes?: IndexOptions | undefined;
  readonly codec?: string | undefined;
}

/** @param indexes The indexes of all exported maps. */
export function formatBeginLine(indexes: readonly WantedIndex[]): string {
  return `{"export":"begin","format":${1 + indexLevelOf({ indexes })}}`;
}

const END_LINE_START = '{"export":"end",';

export function formatEndLine(lineCount: number): string {
  return `${END_LINE_START}"lineCount":${lineCount}}`;
}

/** Classifies a line that this release has just exported, without parsing it. */
export function kindOfExportedLine(line: string): 'key' | 'end' | 'other' {
  if (line.startsWith(END_LINE_START)) return 'end';
  return /^\{"(?:map|bucket)":"(?:[^"\\]|\\.)*","key":/.test(line) ? 'key' : 'other';
}

export function parseBoundary(members: Readonly<Record<string, unknown>>): BoundaryLine {
  const { export: kind, format, lineCount } = members;
  if (kind === 'end') {
    readOptions('field', members, { export: true, lineCount: true });
    return { kind, lineCount: checkInteger('lineCount', lineCount, 0, Number.MAX_SAFE_INTEGER) };
  }
  if (kind !== 'begin') throw invalidOption('export', kind, '"begin" or "end"');
  if (checkInteger('format', format, 1, Number.MAX_SAFE_INTEGER) > EXPORT_FORMAT) {
    const problem = `The export has format ${show(format)}, but this release reads only formats up to ${EXPORT_FORMAT}`;
    throw new RingletError('RINGLET_LINE_INVALID', problem, { advice: 'Upgrade Ringlet.' });
  }
  readOptions('field', members, { export: true, format: true });
  return { kind };
}

/** Formats the indexes of a map, which all have the same codec, as members of a JSON object. */
export function formatIndexes(indexes: readonly WantedIndex[]): string {
  const { codec } = indexes[0]!;
  const members: IndexMembers = {
    indexes: optionsOfIndexes(indexes),
    ...(codec !== JSON_CODEC && { codec }),
  };
  return JSON.stringify(members).slice(1, -1);
}

/** Returns the index definitions of a line, or `null` if it has none. */
export function parseIndexes({ indexes, codec }: IndexMembers): readonly WantedIndex[] | null {
  if (indexes === undefined) {
    if (codec === undefined) return null;
    throw new Error('The field `codec` is only valid together with `indexes`');
  }
  if (codec !== undefined && typeof codec !== 'string')
    throw invalidOption('codec', codec, 'the name of a codec');
  return checkIndexes(indexes, codec ?? JSON_CODEC);
}
