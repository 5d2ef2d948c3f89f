/**
 * Folds the case of an indexed string. Two strings have the same result if they are a canonical caseless match
 * (The Unicode Standard, section 3.13). The result is in NFC, so the prefix `e` does not match `é`.
 *
 * Invariant: the result does not depend on the Unicode version of the runtime. The foldings are those of Unicode
 * 16.0, and only the characters of that version are normalized, for which Unicode guarantees that normalization
 * never changes. Later characters are compared exactly.
 */
import { RingletError } from '../../../core/errors.ts';
import { ASSIGNED_RUNS, FULL_FOLDINGS, SIMPLE_FOLDINGS } from './unicode-16.ts';

interface Tables {
  readonly foldings: ReadonlyMap<string, string>;
  /** Matches each run of assigned characters. */
  readonly assigned: RegExp;
}

let tables: Tables | undefined;

/** @throws {RingletError} RINGLET_UNSUPPORTED if the runtime has an earlier Unicode version. */
export function foldCase(text: string): string {
  if (/^[ -~]*$/.test(text)) return text.toLowerCase();
  tables ??= loadTables();
  const { foldings, assigned } = tables;
  return text.replace(assigned, (run) => {
    let folded = '';
    for (const character of run.normalize('NFD')) folded += foldings.get(character) ?? character;
    return folded.normalize('NFC');
  });
}

function loadTables(): Tables {
  // Unicode 16.0 has introduced this composition.
  if ('\u{105d2}\u0307'.normalize('NFC') !== '\u{105c9}') {
    const problem =
      "An index with `fold: 'case'` needs Unicode 16.0, which this build of Node.js lacks";
    throw new RingletError('RINGLET_UNSUPPORTED', problem, { advice: 'Use an official build.' });
  }
  const foldings = new Map<string, string>();
  for (const [first = 0, count = 0, step = 0, offset = 0] of rowsOf(SIMPLE_FOLDINGS)) {
    for (let code = first; code < first + count * step; code += step)
      foldings.set(String.fromCodePoint(code), String.fromCodePoint(code + offset));
  }
  for (const [code = 0, ...folded] of rowsOf(FULL_FOLDINGS))
    foldings.set(String.fromCodePoint(code), String.fromCodePoint(...folded));
  const escaped = (code: number) => `\\u{${code.toString(16)}}`;
  let ranges = '';
  let start = 0;
  for (const [at, [length = 0]] of rowsOf(ASSIGNED_RUNS).entries()) {
    if (at % 2 === 0) ranges += `${escaped(start)}-${escaped(start + length - 1)}`;
    start += length;
  }
  return { foldings, assigned: new RegExp(`[${ranges}]+`, 'gu') };
}

function rowsOf(table: string): number[][] {
  const words = table.trim().split(/\s+/);
  return words.map((word) => word.split(',').map((digits) => Number.parseInt(digits, 36)));
}
