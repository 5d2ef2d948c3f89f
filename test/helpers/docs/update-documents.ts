/** `npm run docs`: regenerates the reference pages and the API records from the source. */
import fs from 'node:fs';
import path from 'node:path';
import { describeSurfaces } from '../../package/api.ts';
import { packProject } from '../../package/packed.ts';
import { projectFolder, readText } from '../project/project-files.ts';
import { openQuickFolder } from '../store/quick-folder.ts';
import { regenerate } from './generated-parts.ts';
import { documents } from './markdown.ts';

function update(name: string, text: string): void {
  const file = path.join(projectFolder, name);
  if (fs.existsSync(file) && readText(name) === text) return;
  fs.writeFileSync(file, text);
  console.log(`Updated ${name}`);
}

for (const name of documents) update(name, regenerate(readText(name)));

const directory = openQuickFolder();
try {
  await packProject(directory, { isQuick: true });
  for (const { record, text } of describeSurfaces(path.join(directory, 'project'))) {
    update(record, text);
  }
} finally {
  fs.rmSync(directory, { recursive: true, force: true });
}
