/** The layout that all help screens share. */

export const HELP_COLUMNS = 80;

/** The meaning of each exit status for one command. */
interface StatusMeanings {
  readonly 0: string;
  readonly 1: string;
  readonly 3?: string;
  readonly 2?: string;
  /**
   * The help text for exit status 130 (interrupted), or `null` to omit that status for a command
   * that is normally stopped with Ctrl-C.
   */
  readonly 130?: string | null;
}

/** Formats the "Exit status" section of a help screen. A meaning may span several lines. */
export function exitStatuses(meanings: StatusMeanings): string {
  const all = { 2: 'invalid arguments or input', 130: 'interrupted', ...meanings };
  const rows = Object.entries(all).flatMap(([status, meaning]) =>
    meaning === null ? [] : `  ${status.padEnd(5)}${meaning.replaceAll('\n', '\n       ')}`,
  );
  return ['Exit status:', ...rows].join('\n');
}
