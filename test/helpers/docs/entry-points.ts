/** The package's entry points, as `exports` in `package.json` declares them. */
import path from 'node:path';
import { readText } from '../project/project-files.ts';

export interface EntryPoint {
  /** The import specifier, such as `ringlet/jobs`. */
  readonly name: string;
  /** The path of the type declarations in the built package. */
  readonly file: string;
  /** The path of the API record. */
  readonly record: string;
  /** The name of the reference page in `docs/`. */
  readonly page: string;
}

const manifest = JSON.parse(readText('package.json')) as {
  exports: Record<string, { types?: string }>;
};

export const entryPoints: readonly EntryPoint[] = Object.entries(manifest.exports).flatMap(
  ([subpath, { types }]) => {
    if (types === undefined) return [];
    const name = path.posix.join('ringlet', subpath);
    const stem = path.posix.basename(name);
    return { name, file: types, record: `test/package/${stem}.api.md`, page: `api-${stem}.md` };
  },
);
