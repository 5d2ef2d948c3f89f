/**
 * The parts of an export that are not keys: the index definitions and the key type of a map, and the first and last
 * line of a full export.
 *
 * Invariant: only a full export has lines without a key. Programs that read a plain export may
 * assume that every line is a key, so a map's definitions are fields of a map's first line.
 */

import { checkInteger, invalidOption, readOptions, show } from '../core/base/check.ts';
import { json } from '../core/base/json.ts';
import { RingletError } from '../core/errors.ts';
import {
  checkIndexes,
  type IndexOptions,
  optionsOfIndexes,
} from '../maps/contract/format/index-options.ts';
import {
  type KeySignature,
  type KeyType,
  keyTypeOfSignature,
  signatureOf,
} from '../maps/contract/format/key-type.ts';
import type { WantedIndex } from '../maps/contract/format/map-index.ts';

/** Raise this version if an earlier release would misread a full export. */
const EXPORT_FORMAT = 4;

export const JSON_CODEC: string = json().name;

/** The first or last line of a full export. `lineCount` counts the lines between the two. */
export type BoundaryLine =
  | { readonly kind: 'begin' }
  | { readonly kind: 'end'; readonly lineCount: number };

export interface MapDefinitions {
  readonly indexes: readonly WantedIndex[];
  readonly keyType: KeySignature | undefined;
}

/** The definitions of a map that has no items. */
export interface DefinitionsLine {
  readonly kind: 'definitions';
  readonly name: string;
  readonly definitions: MapDefinitions;
}

export interface DefinitionMembers {
  readonly indexes?: IndexOptions | undefined;
  readonly codec?: string | undefined;
  readonly keyType?: KeyType | undefined;
}

export const BEGIN_LINE: string = `{"export":"begin","format":${EXPORT_FORMAT}}`;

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

/** Formats the definitions of a map as members of a JSON object. All of its indexes have the same codec. */
export function formatDefinitions({ indexes, keyType }: MapDefinitions): string {
  const codec = indexes[0]?.codec ?? JSON_CODEC;
  const members: DefinitionMembers = {
    ...(indexes.length > 0 && { indexes: optionsOfIndexes(indexes) }),
    ...(codec !== JSON_CODEC && { codec }),
    ...(keyType !== undefined && { keyType: keyTypeOfSignature(keyType) }),
  };
  return JSON.stringify(members).slice(1, -1);
}

/** Returns the definitions of a line, or `null` if it has none. */
export function parseDefinitions({
  indexes,
  codec,
  keyType,
}: DefinitionMembers): MapDefinitions | null {
  if (indexes === undefined && codec !== undefined)
    throw new Error('The field `codec` is only valid together with `indexes`');
  if (indexes === undefined && keyType === undefined) return null;
  if (codec !== undefined && typeof codec !== 'string')
    throw invalidOption('codec', codec, 'the name of a codec');
  const signature = signatureOf(keyType);
  if (keyType !== undefined && signature === undefined)
    throw invalidOption(
      'keyType',
      keyType,
      '"number", or an array of 2 to 8 of "string", "number" and "bytes"',
    );
  const checked = indexes === undefined ? [] : checkIndexes(indexes, codec ?? JSON_CODEC);
  return { indexes: checked, keyType: signature };
}
