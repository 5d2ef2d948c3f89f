/** Imports Ringlet's public entry points from either the built package or the sources. */
import type * as Jobs from '../../lib/adapters/jobs.ts';
import type * as Ringlet from '../../lib/index.ts';

/**
 * Imports the entry point `ringlet`.
 * @param isBuilt True for the built package, or false for the sources, whose types Node.js must
 * strip first.
 */
export function importPackage(isBuilt: boolean): Promise<typeof Ringlet> {
  return importEntry('lib/index', isBuilt);
}

/** Imports the entry point `ringlet/jobs`, for use with a cluster from {@link importPackage}. */
export function importJobs(isBuilt: boolean): Promise<typeof Jobs> {
  return importEntry('lib/adapters/jobs', isBuilt);
}

function importEntry<Entry>(name: string, isBuilt: boolean): Promise<Entry> {
  const file = isBuilt ? `../../dist/${name}.js` : `../../${name}.ts`;
  return import(new URL(file, import.meta.url).href);
}
