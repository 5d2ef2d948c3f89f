/**
 * The results of a tier's checks, in an append-only file that lets a run resume or repeat its failures.
 *
 * Invariant: a check counts as passed only while it has the fingerprint with which it last ran.
 */
import fs from 'node:fs';
import path from 'node:path';

/**
 * A check is `skipped` if it, or a test in its job, lacked a prerequisite. It is `unfinished` from
 * the start of its run until its job ends.
 */
export type Status = 'passed' | 'failed' | 'skipped' | 'unfinished';

export interface Result {
  readonly name: string;
  readonly status: Status;
  /** The hash of the check's inputs, or `null` if it is unknown or has changed during the run. */
  readonly fingerprint: string | null;
  readonly cpuSeconds: number;
}

export class Results {
  /** The latest result of each check. */
  readonly latest = new Map<string, Result>();
  private readonly file: string;

  constructor(directory: string) {
    this.file = path.join(directory, 'results.jsonl');
    for (const line of readLines(this.file)) {
      // A killed run can leave an incomplete line, whose check then runs again.
      if (!line.endsWith('}')) continue;
      const result = JSON.parse(line) as Result;
      this.latest.set(result.name, result);
    }
  }

  add(results: readonly Result[]): void {
    // The leading line break ends an incomplete line.
    fs.appendFileSync(this.file, results.map((result) => `\n${JSON.stringify(result)}`).join(''));
    for (const result of results) this.latest.set(result.name, result);
  }

  statusOf(name: string): Status | undefined {
    return this.latest.get(name)?.status;
  }

  hasPassed(name: string, fingerprint: string | undefined): boolean {
    const result = this.latest.get(name);
    return (
      result?.status === 'passed' && fingerprint !== undefined && result.fingerprint === fingerprint
    );
  }
}

/** Returns the path of a job's log in a directory of results. */
export function logFileOf(directory: string, name: string): string {
  return path.join(directory, `${name.replace(/[^\w-]+/g, '-')}.log`);
}

/** Returns the lines of a file that are not empty, or none if it does not exist. */
export function readLines(file: string): string[] {
  if (!fs.existsSync(file)) return [];
  return fs
    .readFileSync(file, 'utf8')
    .split('\n')
    .filter((line) => line !== '');
}
