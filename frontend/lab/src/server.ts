// Requests to the package's extension of Jupyter's server.

import { URLExt } from "@jupyterlab/coreutils";
import { ServerConnection } from "@jupyterlab/services";

/** The kernel cannot answer yet, and may be asked again. */
export class NotYet extends Error {}

/** Return the answer of a route; with a body the request is a POST. Throws an Error whose message is for the user. */
export async function request<T>(route: string, body?: object): Promise<T> {
  const settings = ServerConnection.makeSettings();
  // JupyterHub counts a request without this parameter as activity of the user.
  const url = `${URLExt.join(settings.baseUrl, "streamweave", route)}?no_track_activity=1`;
  const options = body ? { method: "POST", body: JSON.stringify(body) } : {};
  const response = await ServerConnection.makeRequest(url, options, settings).catch(() => {
    throw new Error("Jupyter's server does not answer.");
  });
  if (response.status === 404) throw new Error("Jupyter's server has not loaded streamweave_lab. Restart the server.");
  if (!response.ok) throw await ServerConnection.ResponseError.create(response);
  const answer = await response.json();
  if (answer.refused) throw answer.again ? new NotYet(answer.refused) : new Error(answer.refused);
  return answer;
}

export function askKernel<T>(kernel: string, question: object): Promise<T> {
  return request(`kernels/${encodeURIComponent(kernel)}`, question);
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
