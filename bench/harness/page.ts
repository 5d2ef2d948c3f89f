/** Updates the generated blocks of the page that publishes the benchmark results. */
import { fileURLToPath } from 'node:url';
import { InputError } from '../../lib/terminal/exit.ts';

export const PAGE = 'docs/results.md';
export const pageFile = fileURLToPath(new URL(`../../${PAGE}`, import.meta.url));

/** The smallest number of runs behind a published table. */
export const RUN_COUNT_MIN = 3;

/**
 * Returns the document with new lines between `<!-- measured: NAME -->` and `<!-- end -->`.
 * @throws {InputError} if the document has no such block
 */
export function withBlock(document: string, name: string, lines: readonly string[]): string {
  const pattern = new RegExp(`(<!-- measured: ${name} -->\n)[^]*?(<!-- end -->)`);
  if (!pattern.test(document)) {
    throw new InputError(
      `The page has no "<!-- measured: ${name} -->" block. Add that line, followed by "<!-- end -->".`,
    );
  }
  const block = lines.join('\n');
  return document.replace(
    pattern,
    (_, begin: string, end: string) => `${begin}\n${block}\n\n${end}`,
  );
}

/** Returns the lines of a Markdown table. */
export function markdownTable(
  head: readonly string[],
  rows: readonly (readonly string[])[],
): string[] {
  const line = (cells: readonly string[]) => `| ${cells.join(' | ')} |`;
  return [line(head), `|${'-|'.repeat(head.length)}`, ...rows.map(line)];
}
