/**
 * Puts text from tests, items and source files into reports.
 *
 * Invariant: such text stays text. It cannot add markup to Markdown, escape sequences to a terminal,
 * or workflow commands to the log of GitHub Actions.
 */
import { stripVTControlCharacters } from 'node:util';

/** Returns text as one printable line. It must not be printed at the start of a line. */
export function oneLine(text: string): string {
  return stripVTControlCharacters(text)
    .replace(/[\p{Cc}\u2028\u2029]+/gu, ' ')
    .replaceAll('##[', '## [');
}

/** Returns a run of backticks that is longer than any in the text. */
function fenceFor(text: string, lengthMin: number): string {
  const longest = (text.match(/`+/g) ?? []).reduce((most, { length }) => Math.max(most, length), 0);
  return '`'.repeat(Math.max(lengthMin, longest + 1));
}

/** Formats text as a Markdown code span. */
export function code(text: string): string {
  const line = oneLine(text);
  const fence = fenceFor(line, 1);
  const space = fence.length > 1 || line === '' ? ' ' : '';
  return `${fence}${space}${line}${space}${fence}`;
}

/** Formats lines as a Markdown code block. */
export function codeBlock(language: string, lines: readonly string[]): string[] {
  const texts = lines.map((line) => oneLine(line.replaceAll('\t', '  ')).trimEnd());
  const fence = fenceFor(texts.join('\n'), 3);
  return [`${fence}${language}`, ...texts, fence];
}
