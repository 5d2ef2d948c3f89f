/** Compares the output that a document or an example shows with what was really printed. */

/** Returns the first of `lines` that `output` does not contain exactly and in order, or `null`. */
export function firstMissingLine(output: string, lines: readonly string[]): string | null {
  return firstMissing(output, lines, (line) => (printed) => printed === line);
}

/** Like {@link firstMissingLine}, but numbers and spacing may differ and `...` matches anything. */
export function firstMissingSample(output: string, lines: readonly string[]): string | null {
  const samples = lines.filter((line) => !['', '...'].includes(line.trim()));
  return firstMissing(output, samples, (sample) => {
    const parts = normalize(sample)
      .split('...')
      .map((part) => part.trim().replace(/[^\w\s]/g, '\\$&'));
    const pattern = new RegExp(`^${parts.join('.*')}$`);
    return (printed) => pattern.test(normalize(printed));
  });
}

function normalize(line: string): string {
  return line
    .replace(/\d+(?:[.,]\d+)*/g, '0')
    .replace(/\s+/g, ' ')
    .trim();
}

function firstMissing(
  output: string,
  lines: readonly string[],
  matcherOf: (line: string) => (printed: string) => boolean,
): string | null {
  let remaining = output.split('\n');
  for (const line of lines) {
    const index = remaining.findIndex(matcherOf(line));
    if (index === -1) return line;
    remaining = remaining.slice(index + 1);
  }
  return null;
}
