// The page of the API. If the node has access tokens, it asks for one, and sends it with each request.

/* global SwaggerUIBundle */

// The console keeps its token under the same name, so one sign-in serves both pages.
const TOKEN = "quorate-token";
const DESCRIPTION = "../openapi.json";
const EXAMPLE_KEY = "6f1f2f0e-5d4e-4b8f-9a54-0f5f6f1d2c3b";

const login = document.getElementById("login");

/** The example key would be the same for every request, and a key belongs to one. */
function replaceExampleKey(request) {
  if (request.headers["Idempotency-Key"] === EXAMPLE_KEY) {
    const bytes = crypto.getRandomValues(new Uint8Array(16));
    request.headers["Idempotency-Key"] = Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
  }
  return request;
}

async function show() {
  const token = sessionStorage.getItem(TOKEN);
  const response = await fetch(DESCRIPTION, { headers: token === null ? {} : { authorization: `Bearer ${token}` } });
  const answer = await response.json();
  login.hidden = response.ok;
  if (!response.ok) return askForToken(token === null && response.status === 401 ? "" : answer.detail);
  window.ui = SwaggerUIBundle({
    dom_id: "#swagger-ui", spec: answer, deepLinking: true, tryItOutEnabled: true, displayRequestDuration: true,
    // The validator is a service on the internet.
    validatorUrl: null,
    requestInterceptor: replaceExampleKey,
    onComplete: () => token !== null && window.ui.preauthorizeApiKey("bearer", token),
  });
}

function askForToken(why) {
  login.hidden = false;
  document.getElementById("why").textContent = why;
  login.elements.token.focus();
}

const start = () => show().catch((error) => askForToken(`This node does not answer (${error.message}).`));

login.addEventListener("submit", (event) => {
  event.preventDefault();
  sessionStorage.setItem(TOKEN, login.elements.token.value.trim());
  login.reset();
  start();
});
start();
