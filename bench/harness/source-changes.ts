/**
 * Replaces source text while modules load, so a mutant or an ablation is never written to the project's files. It
 * affects only the calling process or worker thread, and only modules that are not loaded yet.
 *
 * Invariant: the text to replace occurs exactly once in its file, so an outdated change fails
 * instead of silently doing nothing.
 */
import { registerHooks } from 'node:module';

/** One text replacement in one source file. */
export interface Change {
  /** The path of the file, relative to the project root. */
  readonly file: string;
  readonly replace: string;
  readonly by: string;
}

const projectUrl = new URL('../../', import.meta.url);

/**
 * Returns the source of a file after applying the changes that target it.
 * @throws {Error} if the text of a change does not occur exactly once
 */
export function applyChanges(file: string, source: string, changes: readonly Change[]): string {
  return changes
    .filter((change) => change.file === file)
    .reduce((text, { replace, by }) => {
      const parts = text.split(replace);
      const count = parts.length - 1;
      if (count !== 1) throw new Error(`${file}: there are ${count} places with: ${replace}`);
      return parts.join(by);
    }, source);
}

/** Installs a module hook that applies the changes to all modules loaded from now on. */
export function installChanges(changes: readonly Change[]): void {
  const fileOfUrl = new Map(changes.map(({ file }) => [new URL(file, projectUrl).href, file]));
  registerHooks({
    load(url, context, nextLoad) {
      const loaded = nextLoad(url, context);
      const file = fileOfUrl.get(url);
      if (file === undefined) return loaded;
      const source = Buffer.from(loaded.source as Uint8Array).toString();
      // The format stays 'module-typescript', so the types are stripped after the change.
      return { ...loaded, source: applyChanges(file, source, changes) };
    },
  });
}

/** Returns the environment variables that apply some changes in a process and in its children. */
export function changedEnvironment(changes: readonly Change[]) {
  return {
    NODE_OPTIONS: `--import=${new URL('./preload-changes.ts', import.meta.url)}`,
    SOURCE_CHANGES: JSON.stringify(changes),
  };
}
