# A node gives the verdict: the task ends with an error when the policy stops the image.
apiVersion: tekton.dev/v1
kind: Task
metadata:
  name: kedge-check
spec:
  params:
    - {name: image, type: string}
    - {name: kedge-image, type: string, description: "The kedgectl or kedge image in your registry, with its tag"}
    - {name: url, type: string, default: "http://kedge.kedge:8228"}
    - {name: secret, type: string, default: kedge-ci, description: "Secret with the key api-key, of 'kedgectl integration add ci'"}
  stepTemplate:
    image: $(params.kedge-image)
    env:
      - {name: KEDGE_URL, value: $(params.url)}
      - {name: KEDGE_API_KEY, valueFrom: {secretKeyRef: {name: $(params.secret), key: api-key}}}
  steps:
    - {name: analyze, command: [kedgectl], args: [image, add, $(params.image), --wait]}
    - {name: check, command: [kedgectl], args: [image, check, $(params.image), --gate, --detail]}
