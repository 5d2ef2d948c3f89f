/** The state of a checkout that determines a run: its contents, its changes and its round. */
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { Fingerprints } from './fingerprints.ts';

const ROUND_FILE = '.ci/round.json';

/** A round covers one piece of work. It is committed, so that contributors and CI run the same checks. */
export interface Round {
  /** Determines the rotating checks and the seeds. */
  readonly number: number;
  /** The commit with which the checkout is compared. */
  readonly base: string;
}

export class Checkout {
  private readonly directory: string;

  constructor(directory: string) {
    this.directory = directory;
  }

  get round(): Round {
    return JSON.parse(fs.readFileSync(path.join(this.directory, ROUND_FILE), 'utf8'));
  }

  /** Starts the next round at the current commit. */
  advanceRound(): Round {
    const base = this.git(['rev-parse', 'HEAD'])?.trim();
    if (base === undefined) throw new Error('A new round needs a git repository with a commit.');
    const round = { number: this.round.number + 1, base };
    fs.writeFileSync(path.join(this.directory, ROUND_FILE), `${JSON.stringify(round, null, 2)}\n`);
    return round;
  }

  /**
   * Returns the files that differ from a commit, including untracked files and both names of a moved
   * file. Returns `null` if the commit is unknown, as in a shallow clone.
   */
  changesSince(commit: string): string[] | null {
    const tracked = this.git(['diff', '--name-only', '--no-renames', '-z', commit, '--']);
    const untracked = this.git(['ls-files', '--others', '--exclude-standard', '-z']);
    if (tracked === null || untracked === null) return null;
    return `${tracked}${untracked}`.split('\0').filter((file) => file !== '');
  }

  /** Returns the hash of the tree that a commit of all files would have, or `null` without git. */
  treeHash(): string | null {
    const index = this.git(['rev-parse', '--git-path', 'index'])?.trim();
    if (index === undefined) return null;
    const temporary = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-index-'));
    try {
      const env = { GIT_INDEX_FILE: path.join(temporary, 'index') };
      const original = path.resolve(this.directory, index);
      // With a copy of the index, git hashes only the changed files. It uses the index's own
      // timestamp to find files that changed while the index was written.
      if (fs.existsSync(original))
        fs.cpSync(original, env.GIT_INDEX_FILE, { preserveTimestamps: true });
      if (this.git(['add', '--all'], env) === null) return null;
      return this.git(['write-tree'], env)?.trim() ?? null;
    } finally {
      fs.rmSync(temporary, { recursive: true });
    }
  }

  /** Returns the fingerprints of the checks for a tree that {@link treeHash} has returned. */
  fingerprintsOf(tree: string): Fingerprints {
    const entries = this.git(['ls-tree', '-r', '-z', tree])!.split('\0').slice(0, -1);
    const blobs = entries.map((entry) => entry.split('\t').reverse() as [string, string]);
    return new Fingerprints(this.directory, new Map(blobs));
  }

  private git(args: readonly string[], env: Record<string, string> = {}): string | null {
    const { status, stdout } = spawnSync('git', args, {
      cwd: this.directory,
      env: { ...process.env, ...env },
      encoding: 'utf8',
      maxBuffer: Number.POSITIVE_INFINITY,
    });
    return status === 0 ? stdout : null;
  }
}
