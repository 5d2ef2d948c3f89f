/** Identifies the source of a benchmark's figures. */
import { execFileSync } from 'node:child_process';
import os from 'node:os';

/** The commit, Node.js version and hardware on which a measurement was taken. */
export interface Environment {
  /** The abbreviated commit hash, followed by `+` if the working tree had uncommitted changes. */
  readonly commit: string;
  readonly node: string;
  readonly cpu: string;
  readonly cores: number;
}

export function describeEnvironment(): Environment {
  const cores = os.cpus();
  return {
    commit: commitOf(import.meta.dirname),
    node: process.version,
    cpu: cores[0]?.model.trim() ?? 'unknown',
    cores: cores.length,
  };
}

function commitOf(cwd: string): string {
  const git = (...args: string[]) =>
    execFileSync('git', args, { cwd, encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] });
  try {
    const isChanged = git('status', '--porcelain', '--untracked-files=no') !== '';
    return git('rev-parse', '--short=10', 'HEAD').trim() + (isChanged ? '+' : '');
  } catch {
    return 'unknown';
  }
}
