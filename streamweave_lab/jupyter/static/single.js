/*! The licences of bundled libraries are in streamweave_lab/jupyter/static/LICENSES.txt. */
async function a(e){try{let t=await e.widget_manager?.get_model(e.get("_id"));if(!t||!await g(t))return;let n=Object.getPrototypeOf(Object.getPrototypeOf(t))._handle_comm_msg;n&&t.comm?.on_msg(n.bind(
t))}catch{}}async function g(e){try{return await e._handle_comm_msg?.({content:{data:{}}}),!1}catch{return!0}}function s(e){let t=Math.random().toString(36).slice(2),n=o=>{try{e.send({do:o,output:t})}catch{}};
return n("drawn"),()=>n("cleared")}async function d(e,t){let n=await e.widget_manager?.get_model(t.replace("IPY_MODEL_",""));if(!n)throw new Error("the page does not have the console of its run");return c(n).draw}function c(e){let t=e;
if(!t.swOffer){let n={};n.draw=new Promise(o=>{n.make=o}),t.swOffer=n}return t.swOffer}function l({model:e,el:t}){let n=new AbortController,o=async()=>{n.abort(),n=new AbortController;let i=n.signal;try{let r=await d(e,e.get("_console"));if(i.aborted)return;t.replaceChildren(),i.addEventListener(
"abort",r(t))}catch(r){i.aborted||(t.textContent=`This widget cannot be shown. Run its cell again. (${r})`)}};t.dataset.single=e.get("_shows"),e.on("change:_console",o),o();let w=s(e);return()=>{e.off(
"change:_console",o),n.abort(),w()}}var b={initialize:({model:e})=>{a(e)},render:l};export{b as default};
