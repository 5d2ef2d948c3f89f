/**
 * The URLs of the web UIs that this process serves, which `ringlet ctl page` asks the host for. A URL
 * contains a secret, so it travels only over the data directory's socket, and is never written to a file.
 */
import { realPathOf } from '../storage/directory/real-paths.ts';

const pages = new Set<{ readonly directory: string; readonly url: string }>();

/** Makes the URL of a cluster's web UI known until the result is disposed. */
export function registerPageUrl(dataDir: string, url: string): Disposable {
  const page = { directory: realPathOf(dataDir), url };
  pages.add(page);
  return { [Symbol.dispose]: () => void pages.delete(page) };
}

/** Returns the URL of a web UI for the cluster in these directories, or `null` if there is none. */
export function findPageUrl(directories: readonly string[]): string | null {
  const paths = directories.map(realPathOf);
  return [...pages].find(({ directory }) => paths.includes(directory))?.url ?? null;
}
