/** Recognizes the text formats that users mistake for JSON Lines, so that an error can name them. */

const FORMATS: readonly (readonly [pattern: RegExp, name: string])[] = [
  [/^<[?!a-z]/i, 'XML or HTML'],
  [/^(?:--(?: |$)|(?:INSERT INTO|CREATE TABLE|DROP TABLE|BEGIN TRANSACTION|PRAGMA)\b)/i, 'SQL'],
  [/^(?:---$|(?:- )?[\w-]+:(?: |$))/, 'YAML'],
  [/^[^{]*\t/, 'tab-separated values (TSV)'],
  [/^[^{]*[,;|]/, 'CSV'],
  [/^[\p{L}\p{N}_][^{}[\]"\p{Cc}]*$/u, 'plain text or CSV with one column'],
];

/** Returns the probable format of a line that is not valid JSON, or `null` if it may be damaged JSON. */
export function foreignFormatOf(line: string): string | null {
  const start = line.slice(0, 1000).trim();
  if (/^[{}[\]]|[^"]"\s*:/.test(start)) return null;
  return FORMATS.find(([pattern]) => pattern.test(start))?.[1] ?? null;
}
