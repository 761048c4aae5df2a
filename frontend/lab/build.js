// Build the JupyterLab extension, into the Python package or the folder that is given.
// The tools are those of the folder above. The packages here only give types: JupyterLab supplies their code.

import { createHash } from "node:crypto";
import { copyFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";

const here = fileURLToPath(new URL(".", import.meta.url));
const name = "streamweave-lab";
const folder = join(process.argv[2] ?? join(here, "../../streamweave_lab/jupyter/lab/labextensions"), name);

const { outputFiles, metafile } = await build({
  absWorkingDir: here,
  entryPoints: ["src/main.ts"],
  packages: "external",
  loader: { ".css": "text" },
  bundle: true,
  format: "cjs",
  target: "es2022",
  minify: true,
  lineLimit: 200,
  metafile: true,
  write: false,
});
const shared = [...new Set(Object.values(metafile.outputs)[0].imports.map(({ path }) => path))].sort();

// JupyterLab loads an extension as a container of module federation: `init` gets the page's packages by name and version.
const code = `(window._JUPYTERLAB ??= {})["${name}"] = {
  init(scope) { this.scope = scope; },
  async get() {
    const [packages, module] = [{}, {}];
    await Promise.all(${JSON.stringify(shared)}.map(async (name) => {
      const versions = Object.values(this.scope[name] ?? {});
      packages[name] = (await (versions.find((version) => version.loaded) ?? versions[0])?.get())?.() ?? {};
    }));
    ((require) => {\n${outputFiles[0].text}})((name) => packages[name]);
    return () => module.exports;
  },
};
`;

// Browsers cache the file, so its name changes with its content.
const load = `static/remoteEntry.${createHash("sha256").update(code).digest("hex").slice(0, 16)}.js`;
const manifest = {
  name,
  version: readFileSync(join(here, "../../streamweave_lab/helpers/installation.py"), "utf8").match(
    /^VERSION = "(.+)"/m,
  )[1],
  description: "The runs of streamweave_lab in JupyterLab.",
  license: "BSD-3-Clause",
  dependencies: { "@jupyterlab/application": "^4.3.0" },
  jupyterlab: { extension: true, _build: { load, extension: "./extension" } },
};
const install = { packageManager: "python", packageName: "streamweave_lab" };

rmSync(join(folder, "static"), { recursive: true, force: true });
mkdirSync(join(folder, "static"), { recursive: true });
writeFileSync(join(folder, load), code);
writeFileSync(join(folder, "package.json"), `${JSON.stringify(manifest, null, 2)}\n`);
writeFileSync(join(folder, "install.json"), `${JSON.stringify(install, null, 2)}\n`);

// The settings of a plugin are found by its id, "streamweave-lab:runs".
mkdirSync(join(folder, "schemas", name), { recursive: true });
copyFileSync(join(here, "settings.json"), join(folder, "schemas", name, "runs.json"));
