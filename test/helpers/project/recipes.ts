/**
 * Loads the recipes in `examples/` as `docs/recipes.md` tells readers to copy them: without the
 * demo program at the end.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import type { ExecutionContext } from 'ava';
import { projectFolder, readText } from './project-files.ts';

/**
 * Loads an example's exports without running its demo program.
 * @param name The file name without `.ts`.
 */
export async function loadRecipe<Exports>(t: ExecutionContext, name: string): Promise<Exports> {
  const text = readText(`examples/${name}.ts`);
  const end = text.indexOf('\n}\n', text.lastIndexOf('\nexport ')) + 3;
  const project = pathToFileURL(projectFolder).href.replace(/\/$/, '');
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-recipe-'));
  t.teardown(() => fs.rmSync(folder, { recursive: true, force: true }));
  const packages = path.join(projectFolder, 'node_modules');
  fs.symlinkSync(packages, path.join(folder, 'node_modules'), 'junction');
  const file = path.join(folder, `${name}.mts`);
  fs.writeFileSync(file, text.slice(0, end).replaceAll("'../lib/", `'${project}/lib/`));
  return (await import(pathToFileURL(file).href)) as Exports;
}
