// npm's oidc-provider with three people: node provider.mjs ISSUER REDIRECT_URI SECRET, with its key
// on standard input.
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import Provider from "oidc-provider";

const [issuer, redirect, secret] = process.argv.slice(2);
const GROUPS = {
  marie: ["staff", "hub-operators"],
  paul: ["staff", "hub-operators-trainees"],
  lea: undefined,
};

const provider = new Provider(issuer, {
  clients: [{ client_id: "hubex", client_secret: secret, redirect_uris: [redirect] }],
  jwks: { keys: [JSON.parse(readFileSync(0, "utf8"))] },
  cookies: { keys: ["of a test"] },
  pkce: { required: () => true },
  // It tells these in the user info only, as the standard has it.
  claims: { profile: ["preferred_username"], groups: ["groups"] },
  acrValues: ["eidas1", "eidas2"],
  features: {
    claimsParameter: { enabled: true },
    devInteractions: { enabled: false }, // its own page loads a font from the internet
  },
  findAccount: (_, sub) => ({
    accountId: sub,
    claims: () => ({ sub, preferred_username: sub.slice(3), groups: GROUPS[sub.slice(3)] }),
  }),
});

async function interact(request, response) {
  if (request.method === "GET") {
    response.setHeader("Content-Type", "text/html");
    return response.end(
      '<link rel="icon" href="data:,"><form method="post"><input name="name"></form>',
    );
  }
  let form = "";
  for await (const chunk of request) {
    form += chunk;
  }
  const name = new URLSearchParams(form).get("name");
  const accountId = `id-${name}`;
  if (!(name in GROUPS)) {
    return provider.interactionFinished(request, response, { error: "access_denied" });
  }
  const grant = new provider.Grant({ accountId, clientId: "hubex" });
  grant.addOIDCScope("openid profile groups");
  grant.addOIDCClaims(["acr"]);
  // Like ProConnect, it takes a level only from an essential claim, and not from `acr_values`.
  const { params } = await provider.interactionDetails(request, response);
  const level = JSON.parse(params.claims ?? "{}").id_token?.acr;
  return provider.interactionFinished(request, response, {
    login: { accountId, acr: level?.essential ? level.values[0] : "eidas1" },
    consent: { grantId: await grant.save() },
  });
}

const answer = provider.callback();
createServer((request, response) =>
  (request.url.startsWith("/interaction/") ? interact : answer)(request, response),
).listen(new URL(issuer).port, "127.0.0.1");
