/** The story of a failed run, which fits on one screen: its faults, its notable calls, and the problem. */

export interface StoryRow {
  /** The time since the start of the run. */
  readonly atMs: number;
  /** The end of a call. A fault has none, because another row removes it. */
  readonly endMs?: number;
  readonly text: string;
}

export interface StorySection {
  readonly heading: string;
  readonly rows: readonly StoryRow[];
  /** The number of earlier rows that are left out. */
  readonly omittedCount: number;
}

export interface Story {
  readonly sections: readonly StorySection[];
  /** Patterns in the recorded calls that often explain a problem, from the earliest to the latest. */
  readonly observations: readonly string[];
  readonly problem: string;
}

/** What the web UI shows of a failure. */
export interface FailurePage {
  readonly title: string;
  readonly story: Story;
  readonly command: string;
}

/** The numbers of rows and observations that fit on one screen. */
export const STORY_LIMITS = { faults: 10, failures: 5, calls: 8, observations: 3 } as const;

/** Returns a section with the latest of its rows. */
export function sectionOf(
  heading: string,
  rows: readonly StoryRow[],
  countMax: number,
): StorySection {
  const latest = rows.toSorted((a, b) => a.atMs - b.atMs).slice(-countMax);
  return { heading, rows: latest, omittedCount: rows.length - latest.length };
}

export function formatSeconds(ms: number): string {
  return `${(Math.max(0, ms) / 1000).toFixed(3)} s`;
}

export function formatStory({ sections, observations, problem }: Story): string[] {
  return [
    ...sections.flatMap(({ heading, rows, omittedCount }) => [
      `${heading}${omittedCount > 0 ? ` (after ${omittedCount} earlier ones)` : ''}${rows.length === 0 ? ': none' : ''}`,
      ...rows.map(({ atMs, text }) => `${formatSeconds(atMs).padStart(10)}  ${text}`),
    ]),
    ...(observations.length > 0
      ? ['Observations', ...observations.map((text) => `  - ${text}`)]
      : []),
    'Problem',
    `  ${problem}`,
  ];
}
