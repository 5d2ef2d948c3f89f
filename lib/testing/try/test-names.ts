/**
 * Matches the test names that were recorded with requests to those that a runner printed. The match
 * is fuzzy, because runners join suite and test names in different ways, and some omit the suites.
 */

/** The placeholder test name for a run that failed although its output names no failed test. */
export const WHOLE_RUN = '';

/** True if the recorded name and the printed name refer to the same test. */
export function isSameTest(recordedAs: string, printed: string): boolean {
  const [recorded, shown] = [` ${wordsOf(recordedAs)}`, ` ${wordsOf(printed)}`];
  return shown.endsWith(recorded) || recorded.endsWith(shown);
}

/**
 * Returns the recorded names that a printed name refers to. If it is not the name of a test, it may
 * be that of a suite, or of a test that has subtests.
 */
export function recordedNamesOf(printed: string, recorded: readonly string[]): string[] {
  if (printed === WHOLE_RUN) return [];
  const shown = ` ${wordsOf(printed)} `;
  const names = recorded
    .filter((name) => name !== '')
    .map((name) => ({ name, words: ` ${wordsOf(name)} ` }));
  const rules: readonly ((words: string) => boolean)[] = [
    (words) => words === shown,
    (words) => shown.endsWith(words) || words.endsWith(shown),
    (words) => shown.includes(words) || words.includes(shown),
  ];
  const matches = rules.map((rule) => names.filter(({ words }) => rule(words)));
  return (matches.find(({ length }) => length > 0) ?? []).map(({ name }) => name);
}

function wordsOf(name: string): string {
  return name.replace(/[\s›>»:/\\|-]+/g, ' ').trim();
}
