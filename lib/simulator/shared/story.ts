/** The story of a failed run, which fits on one screen: its faults, its notable calls, and the problem. */

export interface StoryRow {
  /** The time since the start of the run. */
  readonly atMs: number;
  /** The end of a call. In a section, a fault has none, because another row removes it. */
  readonly endMs?: number;
  readonly text: string;
  /** A shorter text for the row's bar in the web UI. */
  readonly label?: string;
  /** The lane of a call, which is the instance that has made it. */
  readonly lane?: string;
  /** True for a call that has failed, or whose instance was killed before it returned. */
  readonly hasFailed?: boolean;
  /** True for a row that only the web UI shows. */
  readonly isFolded?: boolean;
}

/** An instance, or the cluster. Its faults have an end if they were removed. */
export interface StoryLane {
  readonly name: string;
  readonly faults: readonly StoryRow[];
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
  /** Says which keys the story follows and why, and what it does not know. */
  readonly notes?: readonly string[];
  readonly lanes?: readonly StoryLane[];
}

/** What the web UI shows of a failure. */
export interface FailurePage {
  readonly title: string;
  readonly story: Story;
  readonly command: string;
}

/** The numbers of rows and observations that fit on one screen, and of the calls that fit in a link. */
export const STORY_LIMITS = {
  faults: 10,
  failures: 5,
  calls: 12,
  callsOnPage: 60,
  observations: 3,
} as const;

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

export function headingOf({ heading, rows, omittedCount }: StorySection): string {
  return `${heading}${omittedCount > 0 ? ` (after ${omittedCount} earlier ${omittedCount === 1 ? 'one' : 'ones'})` : ''}${rows.length === 0 ? ': none' : ''}`;
}

export function formatStory({ sections, observations, problem, notes = [] }: Story): string[] {
  return [
    ...sections.flatMap((section) => {
      const rows = section.rows.filter(({ isFolded }) => !isFolded);
      const foldedCount = section.rows.length - rows.length;
      return [
        foldedCount === 0
          ? headingOf(section)
          : `${section.heading} (${rows.length} of ${section.rows.length + section.omittedCount}; the web UI shows ${foldedCount} more)`,
        ...rows.map(({ atMs, text }) => `${formatSeconds(atMs).padStart(10)}  ${text}`),
      ];
    }),
    ...notes,
    ...(observations.length > 0
      ? ['Observations', ...observations.map((text) => `  - ${text}`)]
      : []),
    'Problem',
    `  ${problem}`,
  ];
}
